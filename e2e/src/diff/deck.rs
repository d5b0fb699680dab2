//! A deck deals the fields that an operation's mutants change. The order is random, and no field
//! is repeated until every field has been drawn.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::schema::Schema;
use super::trial::Operation;
use crate::rng::SeededRng;

#[derive(Debug)]
pub(super) struct Deck {
    pub(super) operation: Operation,
    /// The schema of the request body.
    pub(super) schema: Rc<Schema>,
    /// How often this deck is chosen, relative to the others.
    pub(super) weight: usize,
    /// For each field label, the indexes in the schema at which it occurs.
    fields: Vec<Vec<usize>>,
    drawn: usize,
}

impl Deck {
    /// Returns one deck for the kind's own fields, and one for the metadata that all kinds share.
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
            // The square root keeps large kinds from crowding out small ones in a short run.
            weight: (labels.len().isqrt() * share).div_ceil(4),
            fields: labels.into_values().collect(),
            drawn: 0,
        };
        let [own, shared] = decks;
        // Apply gets a lower weight, because it shares most of its rules with update.
        [deck(own, if operation == Operation::Apply { 4 } else { 16 }), deck(shared, 1)]
    }

    pub(super) fn size(&self) -> usize {
        self.fields.len()
    }

    pub(super) fn reached(&self) -> usize {
        self.drawn.min(self.size())
    }

    /// Draws the next field, and returns its indexes in the schema. The deck must not be empty.
    pub(super) fn draw(&mut self, rng: &mut SeededRng) -> Vec<usize> {
        let at = self.drawn % self.size();
        let chosen = at + rng.index(self.size() - at);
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
        let mut rng = SeededRng::new(1);
        for _ in 0..2 {
            let mut round: Vec<_> = (0..deck.size()).map(|_| deck.draw(&mut rng)).collect();
            round.sort();
            assert_eq!(round, [vec![1], vec![2], vec![3], vec![4, 6], vec![5], vec![7]]);
            assert_eq!(deck.reached(), 6);
        }
    }
}
