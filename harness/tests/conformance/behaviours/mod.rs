//! Particular behaviours of stores, each with the result that it must get.

mod ambiguity;
mod copies;
mod data_checks;
mod default_load;
mod evidence;
mod exam;
mod flows;
mod fresh_keys;
mod guarantees;
mod ingredients;
mod load;
mod logs;
mod messaging;
mod models;
mod old_data;
mod outages;
mod own_faults;
mod ranges;
mod recovery;
mod routing;
mod service;
mod setup;
mod shutdown;
mod support;
mod try_system;

tests! {
    ..ambiguity::tests();
    ..copies::tests();
    ..data_checks::tests();
    ..default_load::tests();
    ..evidence::tests();
    ..exam::tests();
    ..flows::tests();
    ..fresh_keys::tests();
    ..guarantees::tests();
    ..ingredients::tests();
    ..load::tests();
    ..logs::tests();
    ..messaging::tests();
    ..models::tests();
    ..old_data::tests();
    ..outages::tests();
    ..own_faults::tests();
    ..ranges::tests();
    ..recovery::tests();
    ..routing::tests();
    ..setup::tests();
    ..shutdown::tests();
    ..try_system::tests();
}
