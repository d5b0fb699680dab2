//! Divides the server's seats among priority levels, in proportion to how many each level asks for
//! (its *target*). Each level's result stays between its lower and upper bound.
//! Upstream: `computeConcurrencyAllocation`.

/// Smaller targets are raised to this value, so that dividing by a target is safe.
const MIN_TARGET: f64 = 0.001;
/// The tolerance for comparing sums.
const EPSILON: f64 = 1e-7;

/// The target and bounds of one priority level, as input to `allocate`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Item {
    /// The amount that this item asks for; at least `lower`. Within their bounds, the items'
    /// amounts are proportional to their targets.
    pub target: f64,
    /// The smallest amount that this item may be given.
    pub lower: f64,
    /// The largest amount that this item may be given.
    pub upper: f64,
}

/// The result of `allocate`. Each item gets `fair_prop` times its target, clamped to its bounds.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Allocation {
    /// The amount given to each item, in the order of the items.
    pub parts: Vec<f64>,
    /// The factor applied to every target.
    pub fair_prop: f64,
}

/// The error returned by `allocate` for inconsistent input. The messages match kube-apiserver's.
#[derive(Debug, Clone, Copy, PartialEq, thiserror::Error)]
pub enum AllocationError {
    /// The sum is negative.
    #[error("negative sums are not supported")]
    NegativeSum,
    /// A lower bound is negative.
    #[error("lower bound {0} is {1} but negative lower bounds are not allowed")]
    NegativeLower(usize, f64),
    /// A target is below its lower bound.
    #[error("target {0} is {1}, which is below its lower bound of {2}")]
    TargetBelowLower(usize, f64, f64),
    /// An upper bound is below its lower bound.
    #[error("upper bound {0} is {1} but should not be less than the lower bound {2}")]
    UpperBelowLower(usize, f64, f64),
    /// The lower bounds add up to more than the sum.
    #[error("lower bounds sum to {0}, which is higher than the required sum of {1}")]
    SumTooLow(f64, f64),
    /// The upper bounds add up to less than the sum.
    #[error("upper bounds sum to {0}, which is lower than the required sum of {1}")]
    SumTooHigh(f64, f64),
}

/// Divides `required_sum` among `items`.
///
/// # Errors
///
/// [`AllocationError`] if an item's target and bounds conflict, or the bounds exclude the sum.
pub fn allocate(required_sum: f64, items: &[Item]) -> Result<Allocation, AllocationError> {
    if required_sum < 0.0 {
        return Err(AllocationError::NegativeSum);
    }
    for (index, item) in items.iter().enumerate() {
        item.check_bounds(index)?;
    }

    let sum_of = |part: fn(&Item) -> f64| items.iter().map(part).fold(0.0, |sum, p| sum + p);
    let lower_sum = sum_of(|item| item.lower);
    let upper_sum = sum_of(|item| item.upper);
    if lower_sum - required_sum > EPSILON {
        return Err(AllocationError::SumTooLow(lower_sum, required_sum));
    }
    if required_sum - upper_sum > EPSILON {
        return Err(AllocationError::SumTooHigh(upper_sum, required_sum));
    }

    if required_sum == 0.0 {
        return Ok(Allocation { parts: vec![0.0; items.len()], fair_prop: 0.0 });
    }
    if lower_sum - required_sum > -EPSILON {
        let parts = items.iter().map(|item| item.lower).collect();
        return Ok(Allocation {
            parts,
            fair_prop: min_over_items(items, Item::factor_at_lower_bound),
        });
    }
    if required_sum - upper_sum > -EPSILON {
        let parts = items.iter().map(|item| item.upper).collect();
        return Ok(Allocation {
            parts,
            fair_prop: max_over_items(items, Item::factor_at_upper_bound),
        });
    }

    let unbounded = required_sum / sum_of(Item::effective_target);
    let no_bound_matters = max_over_items(items, Item::factor_at_lower_bound) <= unbounded
        && unbounded <= min_over_items(items, Item::factor_at_upper_bound);
    let fair_prop = if no_bound_matters {
        unbounded
    } else {
        find_scale_factor(required_sum, lower_sum, items)
    };
    let parts = items.iter().map(|item| item.scaled_and_clamped_target(fair_prop)).collect();
    Ok(Allocation { parts, fair_prop })
}

impl Item {
    fn check_bounds(&self, index: usize) -> Result<(), AllocationError> {
        let Self { target, lower, upper } = *self;
        if lower < 0.0 {
            return Err(AllocationError::NegativeLower(index, lower));
        }
        if target < lower {
            return Err(AllocationError::TargetBelowLower(index, target, lower));
        }
        if upper < lower {
            return Err(AllocationError::UpperBelowLower(index, upper, lower));
        }
        Ok(())
    }

    fn effective_target(&self) -> f64 {
        self.target.max(MIN_TARGET)
    }

    /// The scale factor at which the scaled target equals the lower bound.
    fn factor_at_lower_bound(&self) -> f64 {
        self.lower / self.effective_target()
    }

    /// The scale factor at which the scaled target equals the upper bound.
    fn factor_at_upper_bound(&self) -> f64 {
        self.upper / self.effective_target()
    }

    fn scaled_and_clamped_target(&self, factor: f64) -> f64 {
        (factor * self.effective_target()).min(self.upper).max(self.lower)
    }
}

fn min_over_items(items: &[Item], part: fn(&Item) -> f64) -> f64 {
    items.iter().map(part).fold(f64::INFINITY, f64::min)
}

fn max_over_items(items: &[Item], part: fn(&Item) -> f64) -> f64 {
    items.iter().map(part).fold(f64::NEG_INFINITY, f64::max)
}

/// Finds the factor by which to multiply all targets so that, after each is clamped to its bounds,
/// they add up to `required_sum`.
///
/// The sum is a piecewise linear function of the factor, with a breakpoint wherever an item reaches
/// a bound, so this walks the breakpoints in order. A binary search would give a result that
/// differs in the last bit, which can change how a value such as 2.5 is rounded.
fn find_scale_factor(required_sum: f64, lower_sum: f64, items: &[Item]) -> f64 {
    let mut bends: Vec<(f64, f64)> = items
        .iter()
        .flat_map(|item| {
            let slope = item.effective_target();
            [(item.factor_at_lower_bound(), slope), (item.factor_at_upper_bound(), -slope)]
        })
        .collect();
    bends.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut factor = min_over_items(items, Item::factor_at_lower_bound);
    let mut sum = lower_sum;
    let mut slope = 0.0;
    for (bend, change) in bends {
        let sum_at_bend = sum + slope * (bend - factor);
        if sum_at_bend >= required_sum {
            return factor + (required_sum - sum) / slope;
        }
        factor = bend;
        sum = sum_at_bend;
        slope += change;
    }
    factor
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{Json, load_test_vectors};

    fn numbers(list: &Json) -> Vec<f64> {
        list.as_array().unwrap().iter().map(|number| number.as_f64().unwrap()).collect()
    }

    fn approximately_equal(a: f64, b: f64) -> bool {
        (a - b).abs() <= 1e-9 * a.abs().max(b.abs()).max(1.0)
    }

    #[test]
    fn allocations_match_upstream() {
        for case in load_test_vectors("allocation").as_array().unwrap() {
            let number = |item: &Json, field: &str| item[field].as_f64().unwrap();
            let items: Vec<Item> = case["items"]
                .as_array()
                .unwrap()
                .iter()
                .map(|item| Item {
                    target: number(item, "target"),
                    lower: number(item, "lower"),
                    upper: number(item, "upper"),
                })
                .collect();

            let name = &case["name"];
            match allocate(number(case, "requiredSum"), &items) {
                Err(error) => assert_eq!(error.to_string(), case["error"], "{name}"),
                Ok(allocation) => {
                    let expected = numbers(&case["allocs"]);
                    assert_eq!(allocation.parts.len(), expected.len());
                    for (part, expected) in allocation.parts.iter().zip(&expected) {
                        assert!(
                            approximately_equal(*part, *expected),
                            "{name}: {part} for {expected}"
                        );
                    }

                    let rounded: Vec<f64> =
                        allocation.parts.iter().map(|part| part.round()).collect();
                    assert_eq!(rounded, numbers(&case["rounded"]), "{name}");
                    let fair_prop = number(case, "fairProp");
                    assert!(
                        approximately_equal(allocation.fair_prop, fair_prop),
                        "{name}: {allocation:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn the_required_sum_may_exceed_the_upper_bounds_by_epsilon() {
        let items = [Item { target: 0.0, lower: 0.0, upper: 0.0 }];
        assert_eq!(allocate(EPSILON, &items).unwrap().parts, [0.0]);
        assert!(matches!(allocate(2.0 * EPSILON, &items), Err(AllocationError::SumTooHigh(..))));
    }

    #[test]
    fn an_amount_below_epsilon_is_not_allocated() {
        let items = [Item { target: 1.0, lower: 0.0, upper: 1.0 }];
        assert_eq!(allocate(EPSILON / 2.0, &items).unwrap().parts, [0.0]);
        assert_eq!(allocate(EPSILON, &items).unwrap().parts, [EPSILON]);
    }
}
