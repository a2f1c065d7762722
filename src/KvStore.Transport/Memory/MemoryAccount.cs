namespace KvStore.Transport;

/// <summary>
/// What one client holds of the <see cref="MemoryBudget"/>. Each buffer or collection is entered through a
/// <see cref="MemoryCharge"/>. Thread-safe.
/// </summary>
public sealed class MemoryAccount : IDisposable
{
    private const int OutputShare = 3; // Of the budget.

    private static readonly MemoryUse[] Uses = Enum.GetValues<MemoryUse>();

    private readonly long[] _bytesByUse = new long[Uses.Length];

    internal MemoryAccount(MemoryBudget budget, Func<string> describe, Action disconnect)
    {
        Budget = budget;
        Describe = describe;
        Disconnect = disconnect;
    }

    /// <summary>The budget that this account is part of.</summary>
    public MemoryBudget Budget { get; }

    /// <summary>Returns how the log names the holder. Called on any thread.</summary>
    public Func<string> Describe { get; set; }

    /// <summary>All that the client holds.</summary>
    public long Bytes { get; private set; }

    /// <summary>Whether the budget has disconnected the client, which may not have released its memory yet.</summary>
    public bool IsEvicted { get; internal set; }

    /// <summary>Whether the process holds the client's requests back, so that its silence is no stall.</summary>
    public bool IsPaused
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>Makes the holder release its memory; see <see cref="MemoryBudget.Open"/>.</summary>
    public Action Disconnect { get; set; }

    /// <summary>Called after a buffer has changed its size or use, outside the budget's lock.</summary>
    internal Action? Changed { get; set; }

    // The budget changes the members below, under its lock.

    /// <summary>The part of <see cref="Bytes"/> that is in a <see cref="SharedCharge"/>.</summary>
    internal long SharedBytes { get; set; }

    /// <summary>The part of <see cref="Bytes"/> that is about to be released.</summary>
    internal long ReleasingBytes => IsEvicted ? Bytes : GetBytes(MemoryUse.Writing);

    internal bool IsDisposed { get; set; }

    internal bool HasExcessOutput =>
        GetBytes(MemoryUse.Output) is var bytes && (MustWait(bytes) || bytes > Budget.LimitBytes / OutputShare);

    /// <summary>All that the client has sent and read. Its transport adds to it without a lock.</summary>
    internal long TransferredBytes { get; set; }

    /// <summary>Returns what the client holds for one use.</summary>
    public long GetBytes(MemoryUse use) => Volatile.Read(ref _bytesByUse[(int)use]);

    /// <summary>
    /// Waits until there is room for a large buffer, and charges it. Pass the bytes on to
    /// <see cref="MemoryCharge.OnReserved"/>. An account can have one wait at a time.
    /// </summary>
    /// <returns>False if there was no room within a minute or never can be, or if the wait was canceled.</returns>
    public async Task<bool> TryReserveAsync(MemoryUse use, long bytes, CancellationToken cancellationToken)
    {
        var isReserved = await Budget.TryReserveAsync(this, use, bytes, cancellationToken);
        Changed?.Invoke();
        return isReserved;
    }

    /// <summary>
    /// Applies backpressure before more output is produced. If the client has much unread output, or more than a little
    /// while memory is scarce, this waits until that has ended, or until the client has read half of it.
    /// </summary>
    public Task WaitForOutputAsync() => HasExcessOutput ? Budget.WaitForOutputAsync(this) : Task.CompletedTask;

    /// <summary>
    /// Waits for a task that needs the client to read. The client is evicted if it neither reads nor sends for a
    /// minute, which must complete the task.
    /// </summary>
    public Task WaitForClientAsync(Task task) => Budget.WaitForClientAsync(this, task);

    /// <summary>Returns whether a client that has so much in flight should be given no more for now.</summary>
    public bool MustWait(long inFlightBytes) => inFlightBytes > MemoryBudget.SmallBytes && Budget.IsScarce;

    /// <summary>
    /// Returns all memory to the budget, and ignores later charges. Call it when the connection has closed, or has
    /// turned out to be a peer's or a proxy's, which must never be disconnected for the sake of a client.
    /// </summary>
    public void Dispose() => Budget.Close(this);

    internal void Add(MemoryUse use, long bytes)
    {
        Budget.Add(this, use, bytes);
        Changed?.Invoke();
    }

    internal bool TryAdd(MemoryUse use, long bytes)
    {
        var isAdded = Budget.TryAdd(this, use, bytes);
        Changed?.Invoke();
        return isAdded;
    }

    internal void Move(MemoryUse from, MemoryUse to, long bytes)
    {
        Budget.Move(this, from, to, bytes);
        Changed?.Invoke();
    }

    internal void Record(MemoryUse use, long bytes)
    {
        _bytesByUse[(int)use] += bytes;
        Bytes += bytes;
    }

    /// <summary>Returns the use for which the client holds the most.</summary>
    internal MemoryUse GetLargestUse() => Uses.MaxBy(GetBytes);
}
