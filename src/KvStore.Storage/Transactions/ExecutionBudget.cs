namespace KvStore.Storage;

/// <summary>
/// What a <see cref="Transaction"/> may consume and has consumed: its thread's time, access to the disk, and the sizes
/// of its reads and writes.
/// </summary>
/// <remarks>It is a mutable structure, to save an allocation per command. Use it in place, and never copy it.</remarks>
public struct ExecutionBudget()
{
    /// <summary>
    /// The lowest <see cref="LimitBytes"/>. It fits the largest value twice, as when a job is stored and queued.
    /// </summary>
    public const int MinLimitBytes = Limits.MaxRequestBytes + Limits.MaxValueBytes;

    /// <summary>The highest <see cref="LimitBytes"/>. Each node takes in an entry in one step of its loop.</summary>
    public const int MaxLimitBytes = 512 << 20;

    /// <summary>What a scanned element counts for besides its bytes, since it may become an item of a reply.</summary>
    public const int ElementOverheadBytes = 64;

    // What a written row counts for besides its bytes. Every node keeps an object for each key until it is applied.
    private const int WrittenKeyOverheadBytes = 192;
    private const int WrittenElementOverheadBytes = 40;

    private const int ValueBytesPerStep = 4 << 10;
    private const int LookupsPerStep = 4;
    private const int WritesPerStep = 4;
    private const int StepsPerCheckpoint = 64;

    private int _writtenKeyCount;

    /// <summary>The number of <see cref="Steps"/> for which the current thread may be occupied.</summary>
    public long MaxSteps { get; set; } = long.MaxValue;

    /// <summary>
    /// Whether the current thread must not block on disk. A cache miss then throws
    /// <see cref="ExecutionInterruptedException"/>, unless the transaction
    /// <see cref="Transaction.ContinuesAfterCacheMiss"/>.
    /// </summary>
    public bool IsCacheOnly { get; set; }

    /// <summary>
    /// Called every few dozen <see cref="Steps"/>, and throws to end the run. Null where
    /// <see cref="MaxSteps"/> ends it soon enough.
    /// </summary>
    public Action? Checkpoint { get; set; }

    /// <summary>
    /// A measure of the work done so far, in units of about a microsecond or one scanned row. Every loop whose length a
    /// client controls must add to it, in proportion to its cost.
    /// </summary>
    /// <exception cref="ExecutionInterruptedException">The new value exceeds <see cref="MaxSteps"/>.</exception>
    /// <exception cref="ExecutionAbortedException">The <see cref="Checkpoint"/> has ended the command.</exception>
    public long Steps
    {
        readonly get;
        set
        {
            if (value > MaxSteps)
            {
                throw new ExecutionInterruptedException(Interruption.OverBudget);
            }

            if (Checkpoint is not null && value / StepsPerCheckpoint != field / StepsPerCheckpoint)
            {
                Checkpoint();
            }

            field = value;
        }
    }

    /// <summary>The <see cref="Steps"/> that it will take to deliver the transaction's pub/sub messages.</summary>
    public long DeliverySteps { get; set; }

    /// <summary>The number of rows looked up or scanned so far. Finding a rank counts as one lookup.</summary>
    internal long RowsRead { get; private set; }

    /// <summary>The limit on what one command reads, on its reply, and on <see cref="ChargedWriteBytes"/>.</summary>
    public int LimitBytes { get; set; } = MinLimitBytes;

    /// <summary>How many more bytes may be read before the transaction <see cref="IsTooLarge"/>.</summary>
    public long RemainingReadBytes { get; set; }

    /// <summary>
    /// Whether the current command keeps few of the elements that it scans, so that they count without
    /// <see cref="ElementOverheadBytes"/>.
    /// </summary>
    public bool IsSearching { get; set; }

    /// <summary>The number of writes to keys and elements, including those that later ones replaced.</summary>
    public long WriteCount { get; private set; }

    /// <summary>The part of them that was not derived for search indexes, which a mere query can bring about.</summary>
    public readonly long CommandWriteCount => WriteCount - DerivedWriteCount;

    internal long DerivedWriteCount { get; set; }

    /// <summary>An upper bound on the number of rows and events in the transaction's entry.</summary>
    public int WrittenRowCount { get; private set; }

    /// <summary>An upper bound on the size of their keys and values, and of the events.</summary>
    public long WrittenBytes { get; private set; }

    /// <summary>What the writes count for toward <see cref="LimitBytes"/>.</summary>
    public readonly long ChargedWriteBytes => WrittenBytes
        + ((long)_writtenKeyCount * WrittenKeyOverheadBytes)
        + ((long)(WrittenRowCount - _writtenKeyCount) * WrittenElementOverheadBytes);

    /// <summary>The length of a written member that exceeds <see cref="Limits.MaxMemberBytes"/>; otherwise 0.</summary>
    public int OversizedMemberBytes { get; private set; }

    /// <summary>Whether the writes exceed <see cref="LimitBytes"/>.</summary>
    public bool ExceedsWriteLimit { get; private set; }

    /// <summary>
    /// Whether the read or the write limit was exceeded. From then on, reads from the store find nothing and writes are
    /// dropped, so the caller must discard the result.
    /// </summary>
    public readonly bool IsTooLarge => RemainingReadBytes < 0 || ExceedsWriteLimit || OversizedMemberBytes > 0;

    /// <summary>
    /// Keeps large copies off shared threads. Dedicated threads are few, which also bounds the memory of the copies.
    /// </summary>
    /// <exception cref="ExecutionInterruptedException">The size is large, and the thread is shared.</exception>
    public readonly void RequireDedicatedThreadIfLarge(long bytes)
    {
        if (bytes > Limits.LargeBytes && MaxSteps < long.MaxValue)
        {
            throw new ExecutionInterruptedException(Interruption.OverBudget);
        }
    }

    /// <summary>Counts a value that the command is going to use toward the transaction's limits.</summary>
    internal void ChargeRead(int valueBytes)
    {
        RemainingReadBytes -= valueBytes;
        Steps += valueBytes / ValueBytesPerStep;
    }

    /// <summary>Declares the length of a member or a field name that is about to be written.</summary>
    internal void CheckMemberLength(int length)
    {
        if (length > Limits.MaxMemberBytes)
        {
            OversizedMemberBytes = length;
        }
    }

    /// <summary>Counts a row that a scan returns toward the transaction's limits.</summary>
    internal void ChargeScannedRow(int bytes)
    {
        RowsRead++;
        RemainingReadBytes -= bytes;
        Steps += 1 + (bytes / ValueBytesPerStep);
    }

    internal void ChargeLookup()
    {
        RowsRead++;
        if (RowsRead % LookupsPerStep == 0)
        {
            Steps++;
        }
    }

    /// <summary>Counts the time that it has taken to copy a value out of the cache.</summary>
    internal void ChargeCopy(int valueBytes)
    {
        if (valueBytes >= ValueBytesPerStep)
        {
            Steps += valueBytes / ValueBytesPerStep;
        }
    }

    /// <summary>Counts a write to a key or an element.</summary>
    /// <returns>False if the write must be dropped, because the transaction <see cref="IsTooLarge"/>.</returns>
    internal bool TryChargeWrite(int bytes, bool isKey)
    {
        WriteCount++;
        if (WriteCount % WritesPerStep == 0)
        {
            Steps++;
        }

        ChargeRow(bytes, isKey);
        return !IsTooLarge;
    }

    /// <summary>Stops counting a write that a later one has replaced, except for the time that it took.</summary>
    internal void ReleaseWrite(int bytes, bool isKey)
    {
        WrittenRowCount--;
        _writtenKeyCount -= isKey ? 1 : 0;
        WrittenBytes -= bytes;
        Steps += bytes / ValueBytesPerStep;
    }

    /// <summary>Counts the deletion of all keys, which has no size.</summary>
    internal void CountDeleteAll() => WriteCount++;

    /// <summary>Counts a row or an event that the log entry will hold.</summary>
    internal void ChargeRow(int bytes, bool isKey)
    {
        WrittenRowCount++;
        _writtenKeyCount += isKey ? 1 : 0;
        WrittenBytes += bytes;
        ExceedsWriteLimit |= ChargedWriteBytes > LimitBytes;
        RequireDedicatedThreadIfLarge(WrittenBytes);
    }

    /// <summary>Forgets what has been consumed. The limits of the thread stay.</summary>
    internal void Reset() => this = new ExecutionBudget
    {
        MaxSteps = MaxSteps,
        IsCacheOnly = IsCacheOnly,
        Checkpoint = Checkpoint,
        RemainingReadBytes = long.MaxValue,
    };
}
