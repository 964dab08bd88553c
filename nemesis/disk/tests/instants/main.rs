//! Holds the choice of crash states against the images of all instants, and checks its order on journals with known bugs.

mod script;
mod shapes;
mod values;
