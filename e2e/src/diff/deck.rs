//! The order in which an operation reaches the fields of a kind: random, and none twice before
//! all have had their turn.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::schema::Schema;
use super::trial::Operation;
use crate::dice::Dice;

#[derive(Debug)]
pub(super) struct Deck {
    pub(super) operation: Operation,
    /// Of the request's body.
    pub(super) schema: Rc<Schema>,
    /// How often it is chosen, relative to the others.
    pub(super) weight: usize,
    /// For each label, the places that have it.
    fields: Vec<Vec<usize>>,
    drawn: usize,
}

impl Deck {
    /// One deck for the kind's own fields, and one for the metadata that all kinds share.
    pub(super) fn both(operation: Operation, schema: &Rc<Schema>) -> [Self; 2] {
        let mut decks = [(); 2].map(|()| BTreeMap::<&str, Vec<usize>>::new());
        for (id, field) in schema.0.iter().enumerate().skip(1) {
            let names = schema.names(id);
            if operation.writes(&names) {
                let is_shared = names.first() == Some(&"metadata") && names.get(1) != Some(&"name");
                decks[usize::from(is_shared)].entry(&field.label).or_default().push(id);
            }
        }
        let deck = |labels: BTreeMap<_, _>, share: usize| Self {
            operation,
            schema: Rc::clone(schema),
            // The root gives small kinds their part of a short run.
            weight: (labels.len().isqrt() * share).div_ceil(4),
            fields: labels.into_values().collect(),
            drawn: 0,
        };
        let [own, shared] = decks;
        // Apply has most of its rules in common with update.
        [deck(own, if operation == Operation::Apply { 4 } else { 16 }), deck(shared, 1)]
    }

    pub(super) fn size(&self) -> usize {
        self.fields.len()
    }

    pub(super) fn reached(&self) -> usize {
        self.drawn.min(self.size())
    }

    /// The places of the next field. The deck must not be empty.
    pub(super) fn draw(&mut self, dice: &mut Dice) -> Vec<usize> {
        let at = self.drawn % self.size();
        let chosen = at + dice.index(self.size() - at);
        self.fields.swap(at, chosen);
        self.drawn += 1;
        self.fields[at].clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diff::schema::widget;

    #[test]
    fn each_field_that_the_operation_writes_comes_once_in_a_round() {
        let [mut deck, _] = Deck::both(Operation::Update, &Rc::new(widget()));
        let mut dice = Dice::new(1);
        for _ in 0..2 {
            let mut round: Vec<_> = (0..deck.size()).map(|_| deck.draw(&mut dice)).collect();
            round.sort();
            assert_eq!(round, [vec![1], vec![2], vec![3], vec![4, 6], vec![5], vec![7]]);
            assert_eq!(deck.reached(), 6);
        }
    }
}
