namespace KvStore.Raft;

/// <summary>What preceded an election, on the winner's monotonic clock.</summary>
/// <param name="LeaderLostAt">
/// When the previous leader fell silent, disconnected or was given up. In a transfer it is the start of the election.
/// </param>
/// <param name="StartedAt">When the winner first asked for pre-votes or, in a transfer, for votes.</param>
public readonly record struct ElectionTimes(TimeSpan LeaderLostAt, TimeSpan StartedAt);
