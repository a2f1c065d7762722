namespace KvStore.Tests.Model;

/// <summary>A state of the <see cref="HandoverModel"/>.</summary>
/// <param name="C">The third shard or, with <see cref="HandoverDisasters"/>, the one that was last replaced.</param>
/// <param name="Pull">The state of the target that has sent the last pull.</param>
internal sealed record HandoverState(
    HandoverState.Shard A,
    HandoverState.Shard B,
    HandoverState.Shard C,
    int Writes = 0,
    int Moves = 0,
    HandoverState.Move? Offer = null,
    HandoverState.Shard? Pull = null,
    HandoverState.PullResponse? Response = null)
{
    public const int NoData = -1;

    public enum Phase
    {
        None,
        Exporting,
        HandedOver,
        Importing,
        TakingOver,
        Deleting,
    }

    public enum Status
    {
        Serving,
        Restored,
        Empty,
        Down,
        Replaced,
        Absent,
    }

    public int Disasters { get; init; }

    public Shard? BackupOfA { get; init; }

    public Shard? BackupOfB { get; init; }

    /// <summary>Whether a current shard had the slot's keys right after the last disaster.</summary>
    public bool HadCopy { get; init; }

    /// <summary>Whether B was restored beside an A that an earlier restore had taken back to before B.</summary>
    public bool IsBAbandoned { get; init; }

    /// <summary>What the last step has violated; null if nothing.</summary>
    public string? Violation { get; init; }

    public Shard this[int id] => id == 0 ? A : id == 1 ? B : C;

    public HandoverState With(int id, Shard shard) =>
        id == 0 ? this with { A = shard } : id == 1 ? this with { B = shard } : this with { C = shard };

    /// <param name="Incarnations">Those of the two shards, as the source has known them.</param>
    public sealed record Move(int Id, int Source, int Target, int Epoch, (int Source, int Target) Incarnations);

    public sealed record PullResponse(Shard Pull, int Data, bool IsHandedOver);

    public sealed record Shard(
        int Name, bool Owns, int Epoch, int Data, Phase Phase = Phase.None, Move? Move = null, int Attempt = 0)
    {
        public Status Status { get; init; }

        /// <summary>One character for each restore of all shards.</summary>
        public string Generation { get; init; } = "";

        public int Incarnation { get; init; }

        /// <summary>The incarnation that it has recorded for the other shard; null if that is no member.</summary>
        public int? Other { get; init; } = 0;

        public bool IsInterrupted { get; init; }

        public bool HasConsent { get; init; }

        public bool HasCopy => Data != NoData && (Owns || Phase is Phase.HandedOver or Phase.TakingOver);

        public Shard WithoutMove() => this with { Phase = Phase.None, Move = null, Attempt = 0, IsInterrupted = false };
    }
}
