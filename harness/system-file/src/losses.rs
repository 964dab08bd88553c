//! Validates what a crash may lose.

use crate::check::Validator;

impl Validator<'_> {
    pub(super) fn check_losses(&mut self) {
        let (file, losses) = (self.system_file, self.system_file.losses);
        if (losses.max.is_some() || losses.includes_kills) && !file.has_prefix_durability {
            self.add_problem(
                None,
                "`max_loss` and `kill_loses_writes` need durability = \"prefix\"".to_owned(),
            );
        }
        if let Some(fault) = file
            .faults
            .iter()
            .find(|fault| fault.stopped && losses.keeps_page_cache)
        {
            self.add_problem(Some(fault.line), "`stopped` does not work with `keep_page_cache`, because the disk would not see this fault's syncs".to_owned());
        }
    }
}
