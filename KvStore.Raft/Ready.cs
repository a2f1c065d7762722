using System.Text.Json.Serialization;

namespace KvStore.Raft;

/// <summary>What must be on disk beside the log.</summary>
/// <param name="VotedFor">In this term; empty for nobody.</param>
/// <param name="BootstrapIndex">
/// Where the founding CONFIG stands; the node belongs to its cluster once its log goes beyond.
/// </param>
/// <param name="Configs">The newest CONFIG before the log, and all in it.</param>
/// <param name="StartupSettings">
/// W and the lag that this node was started with when it led last as the preferred leader.
/// </param>
/// <param name="CommitIndex">Up to here the log was known to be committed when this was saved.</param>
/// <param name="ClusterTimeMs">The cluster's time then.</param>
/// <param name="Format">What log and state may hold: whoever cannot read that must leave them alone.</param>
public sealed record HardState(
    long Term = 0,
    string VotedFor = "",
    string ClusterId = "",
    [property: JsonPropertyName("FoundingIndex")] long BootstrapIndex = 0,
    long CommitIndex = 0,
    [property: JsonPropertyName("ClockMs")] long ClusterTimeMs = 0,
    [property: JsonPropertyName("StartSettings")] ClusterSettings? StartupSettings = null,
    int Format = 0)
{
    /// <summary>Where each term of the log began.</summary>
    public IReadOnlyList<TermStart> Terms { get; init; } = [];

    /// <inheritdoc cref="HardState" path="/param[@name='Configs']" />
    public IReadOnlyList<ConfigEntry> Configs { get; init; } = [];
}

/// <summary>What a node finds in its log when it starts.</summary>
/// <param name="FirstIndex">The oldest entry; the one after the last when there is none.</param>
/// <param name="AppliedIndex">Where the state is: all before is committed.</param>
/// <param name="TimeMs">The cluster's time at the last entry; 0 for none.</param>
/// <param name="Batches">What was appended at once: the last entry of each, and its bytes.</param>
public sealed record LogBounds(
    long FirstIndex, long LastIndex, long AppliedIndex, long TimeMs, IReadOnlyList<(long Last, int Bytes)> Batches);

/// <summary>A change of the log on disk. They are made in their order.</summary>
public abstract record LogChange
{
    /// <summary>What stands behind an index is cut off.</summary>
    /// <param name="PeerId">The node that lacks it.</param>
    public sealed record Truncate(long LastIndex, string PeerId) : LogChange;

    /// <summary>Entries that came are appended, from one of them on.</summary>
    public sealed record Append(EntriesMessage Message, long FirstIndex) : LogChange;

    /// <summary>This leader's own entry: a CONFIG.</summary>
    public sealed record AppendConfig(long Index, long Term) : LogChange;

    /// <summary>A part of another node's state is taken in; the last one replaces log and state.</summary>
    public sealed record InstallChunk(InstallSnapshot Chunk) : LogChange;
}

/// <summary>A follower has more of the log: on its disk, or visible to its readers.</summary>
public readonly record struct ProgressUpdate(string FollowerId, long FirstIndex, long LastIndex, bool IsVisible);

/// <summary>What a person may want to hear of. Each comes with a sentence that says it, where it happens.</summary>
public enum RaftEvent
{
    Standing,
    Leading,
    StoppedLeading,
    Following,
    Founded,
    Truncated,
    Fetching,
    SendingSnapshot,
    SnapshotInstalled,
    VoterNamed,
    FormatRaised,
    StartSettings,
    ClockSet,
    Transferring,
    TransferFailed,
    DiskRenewed,
    CommittedLost,
}

/// <summary>
/// What a step has decided: all of it. It is carried out in the order of its members, and does not change until
/// <see cref="RaftNode.Advance"/> tells the core.
/// </summary>
/// <param name="Events">What happened, and a sentence that says it.</param>
/// <param name="LogChanges">Changes of the log, which are written now, and durable with the fsync.</param>
/// <param name="FirstIndex">The log's oldest entry from now on; null when nothing is compacted.</param>
/// <param name="ProgressUpdates">How far followers have come.</param>
/// <param name="Messages">
/// What leaves before the fsync. Entries and parts of a snapshot get their payload from who sends them.
/// </param>
/// <param name="NewStoreId">The disk's new id, from that fsync on; null when it keeps the one that it has.</param>
/// <param name="HardState">What the same fsync saves beside the log; null when it has not changed.</param>
/// <param name="NewlyVisible">Entries that readers of this node see from now on, since they are on its disk.</param>
/// <param name="MessagesAfterSync">What leaves only now: it says what is on disk (DURABLE).</param>
public sealed record Ready(
    IReadOnlyList<(RaftEvent What, string Text)> Events,
    IReadOnlyList<LogChange> LogChanges,
    long? FirstIndex,
    IReadOnlyList<ProgressUpdate> ProgressUpdates,
    IReadOnlyList<(string To, Message Message)> Messages,
    string? NewStoreId,
    HardState? HardState,
    IReadOnlyList<long> NewlyVisible,
    IReadOnlyList<(string To, Message Message)> MessagesAfterSync);
