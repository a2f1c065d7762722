namespace KvStore.Storage;

/// <summary>One shard's record of slots that move between shards. See KvStore.Node/Sharding/README.md.</summary>
/// <param name="Id">A random ID, which both shards have.</param>
/// <param name="Epoch">The <see cref="SlotRange.Epoch"/> that the slots have afterwards.</param>
public sealed record SlotMove(string Id, string Source, string Target, SlotSet Slots, long Epoch, MovePhase Phase)
{
    /// <summary>
    /// On the target, a random number for the current copy; 0 before the first. A write of another attempt is refused.
    /// A flush changes it, also on the source.
    /// </summary>
    public long Attempt { get; init; }

    /// <summary>On the target, the index in the source's log that its rows reflect; 0 while some are missing.</summary>
    public long SourceIndex { get; init; }

    /// <summary>
    /// How far the target's cluster time was ahead of the source's when the copy began; 0 if they nearly agreed. The
    /// target adds it to the times in the rows. Unless it is 0, neither shard slews its cluster time.
    /// </summary>
    public long TimeShiftMs { get; init; }

    /// <summary>On the source, its cluster time at the handover; 0 before, or if an older release logged it.</summary>
    public long HandedOverAtMs { get; init; }

    /// <summary>
    /// On the source, the target's data format once a handover has been tried; 0 before. From then on, the slots get
    /// no value that the target could not store, because a move that is handed over cannot be canceled.
    /// </summary>
    public int TargetFormat { get; init; }

    /// <summary>The W3C <c>traceparent</c> of the move's spans; empty if it is not traced.</summary>
    public string TraceParent { get; init; } = "";

    /// <summary>
    /// Whether one of the two shards has been replaced or lost. The move cannot go on, and this shard keeps its rows
    /// until the <see cref="SlotClaims"/> are settled.
    /// </summary>
    public bool IsInterrupted { get; init; }

    /// <summary>The name of the other shard of an export or an import.</summary>
    public string Partner => IsExport ? Target : Source;

    /// <summary>Whether this shard is the source, and the target may still need its rows.</summary>
    public bool IsExport => Phase is MovePhase.Exporting or MovePhase.HandedOver;

    /// <summary>Whether this shard is the target, and has yet to own the slots.</summary>
    public bool IsImport => Phase is MovePhase.Importing or MovePhase.TakingOver;

    /// <summary>Whether it is possible that neither shard serves the slots.</summary>
    public bool IsHandover => Phase is MovePhase.HandedOver or MovePhase.TakingOver;

    internal static SlotMove Decode(StoredSlotMove stored) =>
        new(stored.Id, stored.Source, stored.Target, SlotSet.Parse(stored.Slots), stored.Epoch, (MovePhase)stored.Phase)
        {
            Attempt = stored.Attempt,
            SourceIndex = stored.SourceIndex,
            TimeShiftMs = stored.TimeShiftMs,
            HandedOverAtMs = stored.HandedOverAtMs,
            TargetFormat = stored.TargetFormat,
            TraceParent = stored.TraceParent,
            IsInterrupted = stored.IsInterrupted,
        };

    internal StoredSlotMove Encode() => new()
    {
        Id = Id,
        Source = Source,
        Target = Target,
        Slots = Slots.ToString(),
        Epoch = Epoch,
        Phase = (int)Phase,
        Attempt = Attempt,
        SourceIndex = SourceIndex,
        TimeShiftMs = TimeShiftMs,
        HandedOverAtMs = HandedOverAtMs,
        TargetFormat = TargetFormat,
        TraceParent = TraceParent,
        IsInterrupted = IsInterrupted,
    };
}
