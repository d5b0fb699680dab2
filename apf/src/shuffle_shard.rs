//! Shuffle sharding: a flow's hash selects the few queues that the flow may join. As upstream, a
//! queue index is a *card*, all queues are the *deck*, and a flow's queues are its *hand*.
//! Upstream: `shufflesharding.Dealer`.

use sha2::{Digest, Sha256};

/// The maximum number of bits of a flow's hash that may be used to select its queues.
const MAX_HASH_BITS: u32 = 60;
const MAX_DECK_SIZE: i32 = 1 << 26;
/// The largest possible `handSize`. Selecting 16 or more queues always needs more than
/// [`MAX_HASH_BITS`] bits.
const MAX_HAND_SIZE: usize = 15;

/// The error for an invalid number of queues (deck size) or queues per flow (hand size). The
/// messages match kube-apiserver's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DealerError {
    /// One of the sizes is zero or negative.
    #[error("deckSize {deck_size} or handSize {hand_size} is not positive")]
    NotPositive {
        /// The number of queues.
        deck_size: i32,
        /// The number of queues per flow.
        hand_size: i32,
    },
    /// `handSize` is larger than the number of queues.
    #[error("handSize {hand_size} is greater than deckSize {deck_size}")]
    HandGreaterThanDeck {
        /// The number of queues.
        deck_size: i32,
        /// The number of queues per flow.
        hand_size: i32,
    },
    /// There are too many queues.
    #[error("deckSize {0} is impractically large")]
    DeckTooLarge(i32),
    /// Selecting this many queues needs more than the 60 bits of the hash that may be used.
    #[error(
        "required entropy bits of deckSize {deck_size} and handSize {hand_size} is greater than \
         {MAX_HASH_BITS}"
    )]
    TooMuchEntropy {
        /// The number of queues.
        deck_size: i32,
        /// The number of queues per flow.
        hand_size: i32,
    },
}

/// Selects distinct queues for each flow, like Kubernetes' `shufflesharding.Dealer`. Its
/// constructor validates the sizes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dealer {
    deck_size: u32,
    hand_size: u32,
}

/// The indexes of the distinct queues that one flow may join, in the order they were selected.
#[derive(Debug, Clone, Copy)]
pub struct Hand {
    cards: [u32; MAX_HAND_SIZE],
    size: usize,
}

/// The number of hash bits needed to select `hand_size` out of `deck_size` queues (Kubernetes'
/// `RequiredEntropyBits`).
#[must_use]
pub(crate) fn required_entropy_bits(deck_size: i32, hand_size: i32) -> u32 {
    (f64::from(deck_size).log2() * f64::from(hand_size)).ceil() as u32
}

impl Dealer {
    /// Creates a dealer that gives each flow `hand_size` out of `deck_size` queues.
    ///
    /// # Errors
    ///
    /// [`DealerError`] if the sizes are invalid.
    pub fn new(deck_size: i32, hand_size: i32) -> Result<Self, DealerError> {
        let (Ok(deck), Ok(hand)) = (u32::try_from(deck_size), u32::try_from(hand_size)) else {
            return Err(DealerError::NotPositive { deck_size, hand_size });
        };
        if deck == 0 || hand == 0 {
            return Err(DealerError::NotPositive { deck_size, hand_size });
        }
        if hand > deck {
            return Err(DealerError::HandGreaterThanDeck { deck_size, hand_size });
        }
        if deck_size > MAX_DECK_SIZE {
            return Err(DealerError::DeckTooLarge(deck_size));
        }
        if required_entropy_bits(deck_size, hand_size) > MAX_HASH_BITS {
            return Err(DealerError::TooMuchEntropy { deck_size, hand_size });
        }
        Ok(Self { deck_size: deck, hand_size: hand })
    }

    /// The number of queues.
    #[must_use]
    pub const fn deck_size(&self) -> u32 {
        self.deck_size
    }

    /// The number of queues that each flow may join.
    #[must_use]
    pub const fn hand_size(&self) -> u32 {
        self.hand_size
    }

    /// Selects the queues that the flow with this hash may join.
    #[must_use]
    pub fn deal(&self, hash: u64) -> Hand {
        let size = self.hand_size as usize;
        let remainders = self.remainders(hash, size);
        let mut cards = [0; MAX_HAND_SIZE];
        for (position, card) in cards[..size].iter_mut().enumerate() {
            *card = queue_index_of_last_pick(&remainders[..=position]);
        }
        Hand { cards, size }
    }

    /// Returns the queue index at `position` of `deal(hash)`, without computing the others.
    /// `position` must be less than the hand size.
    pub(crate) fn queue_index_at(self, hash: u64, position: usize) -> u32 {
        queue_index_of_last_pick(&self.remainders(hash, position + 1)[..=position])
    }

    /// Splits `hash` into `count` numbers, each of which picks one queue. Each number is an index
    /// into the queues that have not been picked yet.
    fn remainders(self, hash: u64, count: usize) -> [u32; MAX_HAND_SIZE] {
        let mut remainders = [0; MAX_HAND_SIZE];
        let mut rest = hash;
        let mut left = u64::from(self.deck_size);
        for remainder in &mut remainders[..count] {
            *remainder = (rest % left) as u32;
            rest /= left;
            left -= 1;
        }
        remainders
    }
}

/// Converts the last number in `remainders`, which counts only queues that were not picked before,
/// to a real queue index. For example, `[0, 0]` gives 1, because queue 0 is already taken.
fn queue_index_of_last_pick(remainders: &[u32]) -> u32 {
    let backwards = remainders.iter().copied().rev();
    backwards.reduce(|card, earlier| card + u32::from(card >= earlier)).unwrap_or_default()
}

impl Hand {
    /// The indexes of the queues.
    #[must_use]
    pub fn cards(&self) -> &[u32] {
        &self.cards[..self.size]
    }
}

/// Hashes a flow's FlowSchema name and distinguisher (kube-apiserver's `hashFlowID`).
#[must_use]
pub fn flow_hash(flow_schema_name: &str, distinguisher: &str) -> u64 {
    let digest = Sha256::new()
        .chain_update(flow_schema_name)
        .chain_update([0])
        .chain_update(distinguisher)
        .finalize();
    digest.iter().take(8).rev().fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{Json, load_test_vectors};

    fn i32_field(case: &Json, field: &str) -> i32 {
        i32::try_from(case[field].as_i64().unwrap()).unwrap()
    }

    fn hash(case: &Json) -> u64 {
        case["hash"].as_str().unwrap().parse().unwrap()
    }

    fn assert_hand(dealer: Dealer, hash: u64, expected: &Json) {
        let expected: Vec<u32> = serde_json::from_value(expected.clone()).unwrap();
        assert_eq!(dealer.deal(hash).cards(), expected);
        let one_by_one = (0..expected.len()).map(|position| dealer.queue_index_at(hash, position));
        assert_eq!(one_by_one.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn entropy_bits_and_size_errors_match_upstream() {
        for case in load_test_vectors("shuffle-sharding")["entropy"].as_array().unwrap() {
            let deck_size = i32_field(case, "deckSize");
            let hand_size = i32_field(case, "handSize");
            let dealer = Dealer::new(deck_size, hand_size);
            let error = dealer.err().map(|error| error.to_string());
            assert_eq!(error.as_deref(), case["error"].as_str(), "{case}");
            if deck_size > 0 && hand_size > 0 {
                let bits = u64::from(required_entropy_bits(deck_size, hand_size));
                assert_eq!(Some(bits), case["requiredEntropyBits"].as_u64(), "{case}");
            }
        }
    }

    #[test]
    fn selected_queues_match_upstream() {
        for case in load_test_vectors("shuffle-sharding")["hands"].as_array().unwrap() {
            let dealer =
                Dealer::new(i32_field(case, "deckSize"), i32_field(case, "handSize")).unwrap();
            assert_hand(dealer, hash(case), &case["hand"]);
        }
    }

    #[test]
    fn flow_hashes_and_selected_queues_match_upstream() {
        for case in load_test_vectors("flow-hash").as_array().unwrap() {
            let schema = case["flowSchema"].as_str().unwrap();
            let hash_of_flow = flow_hash(schema, case["distinguisher"].as_str().unwrap());
            assert_eq!(hash_of_flow, hash(case), "{case}");
            for (deck_size, hand_size) in [(128, 6), (64, 6), (16, 4)] {
                let field = format!("hand{deck_size}x{hand_size}");
                assert_hand(Dealer::new(deck_size, hand_size).unwrap(), hash_of_flow, &case[field]);
            }
        }
    }
}
