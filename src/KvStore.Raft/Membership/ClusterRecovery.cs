namespace KvStore.Raft;

/// <summary>
/// Turns the survivors of a cluster that has lost its majority into a new cluster, which keeps the log of one of them
/// (Rule 26). It is applied to each survivor's persisted state while no <see cref="RaftNode"/> runs on it.
/// </summary>
/// <remarks>
/// This is outside Raft's guarantees: the chosen log can lack committed entries. The new ID and term keep the two
/// histories apart.
/// </remarks>
/// <param name="OldClusterId">The cluster that the survivors belong to.</param>
/// <param name="NewClusterId">The ID of the new cluster.</param>
/// <param name="SourceId">The survivor whose log is kept. It is the only voter at first.</param>
/// <param name="Others">The other survivors, as learners and read replicas.</param>
public sealed record ClusterRecovery(
    string OldClusterId, string NewClusterId, string SourceId, IReadOnlyList<Member> Others)
{
    /// <summary>Returns the source's state after one more entry, which commits the new configuration.</summary>
    /// <param name="state">The source's state in the old cluster.</param>
    /// <param name="lastIndex">The index of its last entry.</param>
    /// <param name="storeId">The ID of its store.</param>
    /// <param name="wallClockMs">The time in Unix milliseconds, which exceeds every term of the old cluster.</param>
    public HardState ApplyToSource(HardState state, long lastIndex, string storeId, long wallClockMs)
    {
        var old = state.Configs[^1].Config;
        var source = old.Find(SourceId) ?? new Member(SourceId, storeId);
        var others = Others.Select(other => old.Find(other.NodeId) is { } known && known.Url == other.Url
            ? known with { StoreId = "", Role = other.Role }
            : other);

        // A chosen write quorum would shrink with the voters, and not grow again.
        var config = old with
        {
            ClusterId = NewClusterId,
            FormerClusterIds = $"{old.FormerClusterIds},{OldClusterId}".TrimStart(','),
            Members = [source with { StoreId = storeId, Role = MemberRole.Voter }, .. others],
            Settings = old.Settings with { IsWriteQuorumDefault = true },
        };
        var term = Math.Max(state.Term + 1, wallClockMs);
        var index = lastIndex + 1;
        return state with
        {
            Term = term,
            VotedFor = SourceId,
            ClusterId = NewClusterId,
            CommitIndex = index,
            Terms = [.. state.Terms, new TermStart(term, index)],
            Configs = [.. state.Configs, new ConfigEntry(index, config.WithFittedSettings())],
            RemovedAt = null,
        };
    }

    /// <summary>Returns the state with which another survivor follows the source.</summary>
    /// <remarks>Its store must also get a new ID, so that it has no vote under the old configurations.</remarks>
    public HardState ApplyToOther(HardState state) => state with { ClusterId = NewClusterId, RemovedAt = null };
}
