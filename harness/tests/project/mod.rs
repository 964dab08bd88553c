//! The repository itself: its GitHub action, its generated documentation and its rules.

mod action;
mod docs;
mod house;

tests! {
    ..action::tests();
    ..docs::tests();
    ..house::tests();
}
