using System.Diagnostics.Metrics;
using static KvStore.Transport.ReservationQueue;

namespace KvStore.Transport;

/// <summary>
/// Bounds the memory that a node or a proxy holds for all of its clients together (the Bounded Resources invariant).
/// Thread-safe.
/// </summary>
/// <remarks>
/// Each client has a <see cref="MemoryAccount"/>. Beyond half of the limit, memory is scarce: large buffers are granted
/// in turns, and a client that leaves even a little output unread is not given more. At the limit, the largest holder
/// is disconnected, as with <c>maxmemory-clients</c> in Redis.
/// </remarks>
public sealed class MemoryBudget
{
    /// <summary>The setting that overrides <see cref="LimitBytes"/>, in MiB.</summary>
    public const string Setting = "CLIENT_MEMORY_MB";

    /// <summary>What a connection is charged for the objects that serve it.</summary>
    public const int ConnectionBytes = 8 << 10;

    /// <summary>What a client may have in flight even while memory is scarce.</summary>
    internal const int SmallBytes = 64 << 10;

    /// <summary>How long a reservation waits for room.</summary>
    public static readonly TimeSpan ReserveTimeout = TimeSpan.FromMinutes(1);

    private const int MaxIdleTicks = 60;

    private static readonly TimeSpan Tick = TimeSpan.FromSeconds(1);

    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly Lock _gate = new();
    private readonly HashSet<MemoryAccount> _accounts = [];
    private readonly HashSet<MemoryAccount> _largeHolders = []; // Of more than SmallBytes. Few, even in a flood.
    private readonly ReservationQueue _reservations = new();
    private readonly Dictionary<MemoryAccount, OutputWait> _outputWaits = [];
    private readonly StallDetector _stalls;
    private long _usedBytes;
    private long _releasingBytes; // The part of _usedBytes that is about to be released.
    private bool _wasScarce; // After the previous change.

    /// <summary>Creates a budget without accounts.</summary>
    /// <param name="meters">Receives the budget's metrics; null for none.</param>
    public MemoryBudget(long limitBytes, TimeProvider time, ILogger<MemoryBudget> logger, IMeterFactory? meters = null)
    {
        LimitBytes = limitBytes;
        _time = time;
        _logger = logger;
        _stalls = new StallDetector(time);
        var meter = meters?.Create("KvStore.Clients");
        meter?.CreateObservableGauge(
            "kvstore.client_memory.used", () => UsedBytes, "By", "Memory that the process holds for its clients.");
        meter?.CreateObservableGauge(
            "kvstore.client_memory.limit", () => LimitBytes, "By", "Memory that the process may hold for its clients.");
        meter?.CreateObservableCounter(
            "kvstore.client_memory.evictions", () => EvictionCount, description: "Clients disconnected for memory.");
    }

    /// <summary>The most that all clients together can hold.</summary>
    public long LimitBytes { get; }

    /// <summary>What all clients hold now.</summary>
    public long UsedBytes => Volatile.Read(ref _usedBytes);

    /// <summary>How many clients have been disconnected for their memory, or for not reading their output.</summary>
    public long EvictionCount { get; private set; }

    /// <summary>Whether more than half of the limit is in use, so that clients which hold much should wait.</summary>
    public bool IsScarce => UsedBytes > LimitBytes / 2;

    /// <summary>The most that one client can reserve. The rest of the limit is kept for small requests.</summary>
    public long MaxReservedBytes => LimitBytes - (LimitBytes / 16);

    /// <summary>Whether a client is waiting for room. The answer can be out of date.</summary>
    internal bool HasWaitingReservations => !_reservations.IsEmpty;

    /// <summary>The most that all clients which have not authenticated should hold together.</summary>
    public long UnauthenticatedBytes => LimitBytes / 4;

    /// <summary>The number of idle connections that take half of the limit.</summary>
    public int MaxConnections => (int)Math.Min(LimitBytes / 2 / ConnectionBytes, int.MaxValue);

    /// <summary>Opens the account of a new client, which the caller must dispose.</summary>
    /// <param name="describe">See <see cref="MemoryAccount.Describe"/>.</param>
    /// <param name="disconnect">
    /// Makes the holder release its memory and dispose the account. Called at most once, on the thread pool.
    /// </param>
    public MemoryAccount Open(Func<string> describe, Action disconnect)
    {
        var account = new MemoryAccount(this, describe, disconnect);
        lock (_gate)
        {
            _accounts.Add(account);
        }

        Add(account, MemoryUse.Connection, ConnectionBytes);
        return account;
    }

    /// <summary>Returns whether memory would be scarce (<see cref="IsScarce"/>) if more of it were in use.</summary>
    public bool WouldBeScarce(long moreBytes) => UsedBytes + moreBytes > LimitBytes / 2;

    /// <summary>Explains to a client why there was no room for something.</summary>
    /// <param name="subject">What needed the memory, such as "The request".</param>
    public string DescribeShortage(string subject, long bytes) =>
        $"{subject} needs {bytes} bytes, but all clients together can hold {LimitBytes} ({Setting}), "
        + $"and {UsedBytes} are in use.";

    internal void Add(MemoryAccount account, MemoryUse use, long bytes)
    {
        if (account.IsDisposed)
        {
            return; // A peer's connection never waits for the lock.
        }

        lock (_gate)
        {
            Record(account, use, bytes);
            Rebalance(account);
        }
    }

    internal bool TryAdd(MemoryAccount account, MemoryUse use, long bytes)
    {
        lock (_gate)
        {
            if (bytes > 0 && _usedBytes - _releasingBytes + bytes > LimitBytes)
            {
                var larger = _accounts.Where(other => !other.IsEvicted && other.Bytes > account.Bytes + bytes);
                if (_usedBytes - _releasingBytes + bytes - larger.Sum(other => other.Bytes) > LimitBytes)
                {
                    return false;
                }
            }

            Record(account, use, bytes);
            Rebalance(account);
            return true;
        }
    }

    internal void Move(MemoryAccount account, MemoryUse from, MemoryUse to, long bytes)
    {
        lock (_gate)
        {
            Record(account, from, -bytes);
            Record(account, to, bytes);
            Rebalance(account);
        }
    }

    internal void AddShared(MemoryAccount account, MemoryUse use, long bytes, bool affectsTotal)
    {
        lock (_gate)
        {
            _usedBytes += affectsTotal ? bytes : 0;
            if (!account.IsDisposed)
            {
                RecordInAccount(account, use, bytes);
                account.SharedBytes += bytes;
                _releasingBytes += account.IsEvicted ? bytes : 0;
            }

            Rebalance(account);
        }
    }

    internal void Close(MemoryAccount account)
    {
        lock (_gate)
        {
            if (!_accounts.Remove(account))
            {
                return;
            }

            account.IsDisposed = true;
            _largeHolders.Remove(account);
            _stalls.Forget(account);
            _usedBytes -= account.Bytes - account.SharedBytes;
            _releasingBytes -= account.ReleasingBytes;
            Rebalance(account);
        }
    }

    internal Task WaitForOutputAsync(MemoryAccount account)
    {
        lock (_gate)
        {
            if (!_outputWaits.TryGetValue(account, out var wait))
            {
                wait = new OutputWait(Math.Max(account.GetBytes(MemoryUse.Output) / 2, SmallBytes));
                _outputWaits[account] = wait;
            }

            Rebalance(account);
            return wait.Ended.Task;
        }
    }

    internal async Task WaitForClientAsync(MemoryAccount account, Task task)
    {
        for (var idleTicks = 0; !task.IsCompleted && idleTicks < MaxIdleTicks;)
        {
            var transferredBytes = account.TransferredBytes;
            await task.WaitAsync(Tick, _time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            idleTicks = account.TransferredBytes == transferredBytes ? idleTicks + 1 : 0;
        }

        lock (_gate)
        {
            if (!task.IsCompleted && !account.IsEvicted && !account.IsDisposed)
            {
                Evict(account, "it has not read its output for a minute");
            }
        }

        await task;
    }

    internal async Task<bool> TryReserveAsync(
        MemoryAccount account, MemoryUse use, long bytes, CancellationToken cancellationToken)
    {
        if (account.GetBytes(use) + bytes > MaxReservedBytes)
        {
            return false;
        }

        var reservation = new Reservation(account, use, bytes);
        lock (_gate)
        {
            _reservations.Add(reservation);
            Rebalance(account);
        }

        var startedAt = _time.GetTimestamp();
        var result = reservation.Result.Task;
        while (!result.IsCompleted
            && !cancellationToken.IsCancellationRequested
            && _time.GetElapsedTime(startedAt) < ReserveTimeout)
        {
            EvictStalledHolders();
            await ((Task)result).WaitAsync(StallDetector.Interval, _time, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        lock (_gate)
        {
            _reservations.Finish(account, isGranted: false);
            Rebalance(account);
        }

        return await result;
    }

    // A client that neither sends nor reads would otherwise keep a reservation waiting for ever.
    internal void EvictStalledHolders()
    {
        lock (_gate)
        {
            if (_reservations.IsEmpty || !_stalls.IsDue)
            {
                return;
            }

            RefuseExcessReservations();

            // A client that waits for memory or is paused cannot send, but it can still read.
            var waiting = _reservations.Waiting
                .Select(static reservation => reservation.Account)
                .Concat(_accounts.Where(static account => account.IsPaused))
                .Where(static account => account.GetBytes(MemoryUse.Output) < StallDetector.MinProgressBytes)
                .ToHashSet();
            var holders = _accounts.Where(account => !account.IsEvicted && !waiting.Contains(account));
            var next = _reservations.GetCandidates().MinBy(GetMissingBytes);
            var missingBytes = GetMissingBytes(next);
            foreach (var holder in _stalls.Check(holders, next.Reservation.Bytes, MaxReservedBytes))
            {
                if (missingBytes > _releasingBytes)
                {
                    Evict(holder, "it makes no progress while another client waits");
                }
            }
        }
    }

    private void Record(MemoryAccount account, MemoryUse use, long bytes)
    {
        if (!account.IsDisposed)
        {
            RecordInAccount(account, use, bytes);
            _usedBytes += bytes;
            _releasingBytes += account.IsEvicted || use == MemoryUse.Writing ? bytes : 0;
        }
    }

    private void RecordInAccount(MemoryAccount account, MemoryUse use, long bytes)
    {
        var wasLarge = account.Bytes > SmallBytes;
        account.Record(use, bytes);
        if (account.Bytes > SmallBytes)
        {
            _largeHolders.Add(account);
        }
        else if (wasLarge)
        {
            _largeHolders.Remove(account);
        }
    }

    // Restores the rules after a change of one account.
    private void Rebalance(MemoryAccount changed)
    {
        while (_usedBytes - _releasingBytes > LimitBytes && FindLargestHolder() is { } largest)
        {
            EvictWithSharers(largest);
        }

        _reservations.Update(changed);
        while (!_reservations.IsEmpty && FindGrantable() is { } reservation)
        {
            Record(reservation.Account, reservation.Use, reservation.Bytes);
            _reservations.Finish(reservation.Account, isGranted: true);
        }

        if (_outputWaits.Count > 0)
        {
            EndOutputWaits(changed);
        }

        _wasScarce = IsScarce;
    }

    private MemoryAccount? FindLargestHolder() => FindLargest(_largeHolders) ?? FindLargest(_accounts);

    private static MemoryAccount? FindLargest(HashSet<MemoryAccount> accounts) =>
        accounts.Where(static account => !account.IsEvicted).MaxBy(static account => account.Bytes);

    private Reservation? FindGrantable() =>
        _reservations.GetCandidates().FirstOrDefault(candidate => GetMissingBytes(candidate) <= 0).Reservation;

    private long GetMissingBytes((Reservation Reservation, bool IsOldest) candidate) =>
        _usedBytes + candidate.Reservation.Bytes - (candidate.IsOldest ? MaxReservedBytes : LimitBytes / 2);

    private void EndOutputWaits(MemoryAccount changed)
    {
        if (_wasScarce && !IsScarce)
        {
            foreach (var (account, other) in _outputWaits)
            {
                if (!account.HasExcessOutput)
                {
                    _outputWaits.Remove(account);
                    other.Ended.SetResult();
                }
            }
        }

        if (_outputWaits.TryGetValue(changed, out var wait)
            && (changed.IsDisposed
                || !changed.HasExcessOutput
                || changed.GetBytes(MemoryUse.Output) <= wait.TargetBytes))
        {
            _outputWaits.Remove(changed);
            wait.Ended.SetResult();
        }
    }

    // A client brings up to 2 MiB to its first reservation, so those that wait can leave no room for any of them.
    private void RefuseExcessReservations()
    {
        var waiting = _reservations.Waiting;
        var next = _reservations.GetCandidates().First().Reservation;
        var excessBytes = waiting.Sum(static reservation => reservation.Account.Bytes) + next.Bytes - MaxReservedBytes;
        foreach (var account in waiting.Reverse().Select(static reservation => reservation.Account).ToList())
        {
            if (excessBytes > 0 && account != next.Account)
            {
                excessBytes -= account.Bytes;
                _reservations.Finish(account, isGranted: false);
            }
        }
    }

    // Shared buffers are freed only when all of their holders have gone.
    private void EvictWithSharers(MemoryAccount largest)
    {
        const string Reason = "it is the largest holder";
        Evict(largest, Reason);
        if (largest.SharedBytes > largest.Bytes / 2)
        {
            foreach (var other in _accounts.Where(other => !other.IsEvicted && other.SharedBytes > largest.Bytes / 2))
            {
                Evict(other, Reason);
            }
        }
    }

    private void Evict(MemoryAccount account, string reason)
    {
        _releasingBytes += account.Bytes - account.ReleasingBytes;
        account.IsEvicted = true;
        EvictionCount++;
        _reservations.Update(account);
        var (bytes, use) = (account.Bytes, account.GetLargestUse());

        // The caller may hold the lock of the very connection.
        ThreadPool.UnsafeQueueUserWorkItem(
            _ =>
            {
                _logger.ClientEvicted(account.Describe(), bytes, use, LimitBytes, reason);
                account.Disconnect();
            },
            state: null);
    }

    private sealed record OutputWait(long TargetBytes)
    {
        public TaskCompletionSource Ended { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
