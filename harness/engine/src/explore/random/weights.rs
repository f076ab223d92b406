//! Drawing from a table of choices, so that the odds of a draw can be written as one named constant.

use rand::{Rng, RngCore};

/// Choices with their weights. A choice of weight 3 is drawn three times as often as a choice of weight 1.
pub type Weights<T> = [(T, u32)];

/// Draws one choice. The order of the table decides which choice a given seed draws.
///
/// # Panics
///
/// If the weights add up to zero.
pub fn draw_weighted<T: Copy>(table: &Weights<T>, rng: &mut dyn RngCore) -> T {
    let total: u32 = table.iter().map(|(_, weight)| weight).sum();
    let mut ticket = rng.random_range(0..total);
    for &(choice, weight) in table {
        if ticket < weight {
            return choice;
        }
        ticket -= weight;
    }
    unreachable!("the ticket is less than the sum of the weights")
}
