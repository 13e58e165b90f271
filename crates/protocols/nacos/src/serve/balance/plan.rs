//! Decides how many clients leave a member. Reads no clock: it counts rounds.
//!
//! A client may come back: it has one address, or a load balancer chooses for it. So a member goes on only while its moves
//! bring a count to a new low. Counts cannot fall for ever, so the moves end.

/// A member may exceed the average by a twentieth, and by so many clients.
pub(super) const SLACK: usize = 8;

/// Rounds without moves after a member has started. The next one of a rolling restart may stop meanwhile.
const SETTLING_ROUNDS: u32 = 3;

/// Rounds in a row without a new low, after which the member gives up.
const FUTILE_ROUNDS: u32 = 5;

/// A round moves a fiftieth of the cluster's clients, and at most so many.
const STEP_MAX: usize = 200;

/// The recent rounds of one member.
#[derive(Default)]
pub(super) struct Balancer {
    runs: Vec<u64>,
    /// Rounds since `runs` changed or the members were even.
    rounds: u32,
    /// The lows of the own clients, of those of the fullest member, and of those that members lack.
    lows: Option<[usize; 3]>,
    futile_rounds: u32,
}

impl Balancer {
    /// The number of clients to move now. `runs` and `counts` describe all members, this one first.
    pub(super) fn round(&mut self, runs: Vec<u64>, counts: &[usize]) -> usize {
        let own = counts[0];
        let total = counts.iter().sum::<usize>();
        let average = total.div_ceil(counts.len());
        let most = counts.iter().copied().fold(0, usize::max);
        let ceiling = average + average / 20 + SLACK;
        if runs != self.runs || most <= ceiling {
            *self = Balancer { runs, ..Balancer::default() };
        }
        self.rounds = self.rounds.saturating_add(1);
        if own <= ceiling || self.rounds <= SETTLING_ROUNDS {
            return 0;
        }
        if self.futile_rounds < FUTILE_ROUNDS {
            let now = [own, most, counts.iter().map(|count| average.saturating_sub(*count)).sum()];
            let lows = self.lows.map_or(now, |lows| std::array::from_fn(|place| lows[place].min(now[place])));
            self.futile_rounds = if self.lows.replace(lows) == Some(lows) { self.futile_rounds + 1 } else { 0 };
        }
        if self.futile_rounds < FUTILE_ROUNDS { (own - average).min(total.div_ceil(50)).min(STEP_MAX) } else { 0 }
    }
}

/// The moves after which no member exceeds the average by more than `factor`: the places of two members, and a number of clients.
pub(super) fn moves(counts: &[usize], factor: f64) -> Vec<(usize, usize, usize)> {
    let average = counts.iter().sum::<usize>().div_ceil(counts.len().max(1));
    let mut counts = counts.to_vec();
    let mut moves = Vec::new();
    for from in 0..counts.len() {
        if counts[from] as f64 <= average as f64 * (1.0 + factor) {
            continue;
        }
        for to in 0..counts.len() {
            let count = counts[from].saturating_sub(average).min(average.saturating_sub(counts[to]));
            counts[from] -= count;
            counts[to] += count;
            moves.extend((count > 0).then_some((from, to, count)));
        }
    }
    moves
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the counts at the end and the number of moves. `next` gets a client's member and the number of the move.
    fn settle<const N: usize>(mut counts: [usize; N], next: fn(usize, usize) -> usize) -> ([usize; N], usize) {
        let mut balancers = [(); N].map(|()| Balancer::default());
        let mut moved = 0;
        for round in 0..400 {
            for (place, balancer) in balancers.iter_mut().enumerate() {
                let mut seen = counts;
                seen.rotate_left(place);
                let leaving = balancer.round(vec![1], &seen);
                assert!(leaving <= if round < 200 { 60 } else { 0 }, "round {round}: {counts:?}");
                for _ in 0..leaving {
                    counts[place] -= 1;
                    counts[next(place, moved) % N] += 1;
                    moved += 1;
                }
            }
        }
        (counts, moved)
    }

    #[test]
    fn clients_spread_slowly_by_their_lists_or_by_a_load_balancer() {
        for next in [|member, _| member + 1, |_, number| number] {
            let three = settle([3000, 0, 0], next).0;
            let five = settle([0, 0, 3000, 0, 0], next).0;
            assert!(three.iter().all(|count| *count < 1100), "{three:?}");
            assert!(five.iter().all(|count| *count < 660), "{five:?}");
        }
        assert_eq!(settle([1050, 1000, 950], |member, _| member + 1).1, 0);
    }

    #[test]
    fn moves_end_if_clients_come_back() {
        assert_eq!(settle([3000, 0, 0], |member, _| member), ([3000, 0, 0], 300));
        assert!(settle([3000, 0, 0], |member, _| 1 - member).1 < 3000, "the lists lack the third member");
    }

    #[test]
    fn a_member_that_has_given_up_tries_again_after_a_restart_of_another() {
        let mut balancer = Balancer::default();
        for run in [2, 3] {
            assert_eq!([(); 10].map(|()| balancer.round(vec![1, run], &[100, 0])), [0, 0, 0, 2, 2, 2, 2, 2, 0, 0]);
        }
    }

    #[test]
    fn an_operator_moves_the_excess_to_all_members_below_the_average() {
        assert_eq!(moves(&[0, 2900, 100], 0.1), [(1, 0, 1000), (1, 2, 900)]);
        assert!(moves(&[1090, 1000, 910], 0.1).is_empty() && moves(&[], 0.1).is_empty());
    }
}
