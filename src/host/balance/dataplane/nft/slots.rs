//! Assigns slots to servers in proportion to their weights. An nftables rule picks one of N slots
//! with a counter or a hash. Every host computes the same assignment from the same servers, so
//! another director can take over connections that it has never seen.

use md5::{Digest, Md5};

/// Available table sizes. They are primes so that each server's permutation covers all slots.
const TABLE_SIZES: [usize; 3] = [251, 1021, 4093];
/// Minimum number of slots for the server with the lowest weight.
const MIN_SLOTS_PER_SERVER: u64 = 20;

/// Returns a smooth weighted round-robin sequence of indexes into `weights`. For example, weights 3
/// and 1 give `[0, 0, 1, 0]`.
pub(super) fn weighted_round_robin(weights: &[u32]) -> Vec<usize> {
    let weights = reduce_weights(weights);
    let sum: i64 = weights.iter().sum();
    let mut credit = vec![0; weights.len()];
    let mut sequence = Vec::new();
    for _ in 0..sum {
        for (credit, weight) in credit.iter_mut().zip(&weights) {
            *credit += weight;
        }
        // Pick the first server with the highest credit.
        let Some(next) = (0..credit.len()).rev().max_by_key(|i| credit[*i]) else {
            break;
        };
        credit[next] -= sum;
        sequence.push(next);
    }
    sequence
}

/// Divides the weights by their GCD, and scales them down further if they still need too many
/// slots.
fn reduce_weights(weights: &[u32]) -> Vec<i64> {
    let common = weights.iter().fold(0, |a, b| gcd(a, *b)).max(1);
    let max_slots = TABLE_SIZES[TABLE_SIZES.len() - 1] as u64;
    let sum: u64 = weights.iter().map(|w| u64::from(w / common)).sum();
    let scale = sum.div_ceil(max_slots).max(1);
    let share = |w: &u32| (u64::from(w / common) / scale).max(u64::from(*w > 0)) as i64;
    weights.iter().map(share).collect()
}

fn gcd(a: u32, b: u32) -> u32 {
    if b == 0 { a } else { gcd(b, a % b) }
}

/// Builds a Maglev hash table: each server claims free slots in its own permutation order. When a
/// server is removed, the other servers keep nearly all their slots (spec keepalived §4.2, `mh`).
pub(super) fn maglev_table(servers: &[(String, u32)]) -> Vec<usize> {
    let max_weight = servers.iter().map(|s| u64::from(s.1)).max().unwrap_or(0);
    if max_weight == 0 {
        return Vec::new();
    }
    let size = choose_table_size(servers, max_weight);
    let mut order: Vec<usize> = (0..servers.len()).filter(|i| servers[*i].1 > 0).collect();
    order.sort_by(|a, b| servers[*a].0.cmp(&servers[*b].0));
    let mut permutations: Vec<SlotPermutation> = order
        .iter()
        .map(|i| SlotPermutation::new(&servers[*i].0, size))
        .collect();
    let mut taken = vec![None; size];
    let mut free = size;
    // A server with half the maximum weight claims a slot every second round. In the first round,
    // every server claims one.
    let mut credit = vec![max_weight; order.len()];
    loop {
        for (index, server) in order.iter().enumerate() {
            if credit[index] >= max_weight {
                credit[index] -= max_weight;
                let slot = permutations[index].next_free(&taken);
                taken[slot] = Some(*server);
                free -= 1;
                if free == 0 {
                    return taken.into_iter().flatten().collect();
                }
            }
            credit[index] += u64::from(servers[*server].1);
        }
    }
}

fn choose_table_size(servers: &[(String, u32)], max_weight: u64) -> usize {
    let sum: u64 = servers.iter().map(|s| u64::from(s.1)).sum();
    let min_weight = servers.iter().map(|s| u64::from(s.1)).filter(|w| *w > 0);
    let min_weight = min_weight.min().unwrap_or(max_weight);
    let needed = MIN_SLOTS_PER_SERVER.saturating_mul(sum / min_weight);
    let fits = TABLE_SIZES.iter().find(|size| **size as u64 >= needed);
    *fits.unwrap_or(&TABLE_SIZES[TABLE_SIZES.len() - 1])
}

/// Slot permutation of one server.
struct SlotPermutation {
    next: usize,
    step: usize,
    size: usize,
}

impl SlotPermutation {
    fn new(name: &str, size: usize) -> Self {
        let digest: [u8; 16] = Md5::digest(name.as_bytes()).into();
        let half = |at: usize| {
            let bytes = &digest[at..at + 8];
            bytes.iter().fold(0u64, |n, b| n << 8 | u64::from(*b)) as usize
        };
        Self {
            next: half(0) % size,
            step: half(8) % (size - 1) + 1,
            size,
        }
    }

    /// Returns the next free slot. The caller ensures that there is one.
    fn next_free(&mut self, taken: &[Option<usize>]) -> usize {
        loop {
            let slot = self.next;
            self.next = (slot + self.step) % self.size;
            if taken[slot].is_none() {
                return slot;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers(weights: &[u32]) -> Vec<(String, u32)> {
        let name = |i| format!("10.0.0.{i}:80");
        (1..).map(name).zip(weights.iter().copied()).collect()
    }

    fn shares(slots: &[usize], server_count: usize) -> Vec<usize> {
        (0..server_count)
            .map(|i| slots.iter().filter(|n| **n == i).count())
            .collect()
    }

    #[test]
    fn round_robin_interleaves_servers() {
        assert_eq!(weighted_round_robin(&[3, 1]), [0, 0, 1, 0]);
        assert_eq!(weighted_round_robin(&[10, 10]), [0, 1]);
        assert_eq!(weighted_round_robin(&[0, 5]), [1]);
        assert_eq!(weighted_round_robin(&[]), [0; 0]);
        assert_eq!(weighted_round_robin(&[0, 0]), [0; 0]);
    }

    #[test]
    fn coprime_weights_need_bounded_slots() {
        let sequence = weighted_round_robin(&[65535, 65521, 1]);
        assert!(sequence.len() < 4200, "{}", sequence.len());
        assert_eq!(shares(&sequence, 3)[2], 1);
    }

    #[test]
    fn hash_slots_follow_weights() {
        assert_eq!(shares(&maglev_table(&servers(&[1, 1])), 2), [126, 125]);
        let shares = shares(&maglev_table(&servers(&[3, 1, 0, 2])), 4);
        assert_eq!(shares, [126, 42, 0, 83]);
        assert_eq!(maglev_table(&servers(&[0])), [0; 0]);
    }

    #[test]
    fn removing_server_moves_few_clients() {
        let before = maglev_table(&servers(&[1, 1, 1, 1, 1]));
        let after = maglev_table(&servers(&[1, 1, 0, 1, 1]));
        let moved = |(a, b): &(&usize, &usize)| **a != 2 && a != b;
        let moved = before.iter().zip(&after).filter(moved).count();
        assert!(moved * 10 < before.len(), "{moved} of {}", before.len());
    }

    #[test]
    fn the_order_of_servers_does_not_matter() {
        let forward = servers(&[1, 2, 3]);
        let reversed: Vec<_> = forward.iter().rev().cloned().collect();
        let mirrored: Vec<usize> = maglev_table(&reversed).iter().map(|i| 2 - i).collect();
        assert_eq!(maglev_table(&forward), mirrored);
    }
}
