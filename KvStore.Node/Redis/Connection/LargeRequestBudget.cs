using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// Bounds the memory that the large requests of all clients occupy, from their first byte to their reply. A client
/// that does not fit waits, in order of arrival, and is not read from meanwhile. Thread-safe.
/// </summary>
/// <remarks>
/// A request's size is known only one argument at a time, so a client can need more while it holds some. The client
/// that has held memory the longest always gets it, which rules out a deadlock and exceeds the budget by one request.
/// </remarks>
internal sealed class LargeRequestBudget(long budgetBytes, TimeProvider time)
{
    /// <summary>What a client that holds memory must transfer within each <see cref="StallTimeout"/>.</summary>
    public const int MinProgressBytes = Limits.LargeBytes;

    /// <summary>How long a client can hold memory without making progress while others wait for memory.</summary>
    public static readonly TimeSpan StallTimeout = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan WaitTimeout = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan StallCheckInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private readonly List<Account> _holders = []; // Oldest first.
    private readonly List<Waiter> _waiters = [];
    private long _usedBytes;

    public long BudgetBytes => budgetBytes;

    /// <summary>Returns the error for a command whose request or reply has found no room.</summary>
    /// <param name="subject">What fills the memory, in the plural.</param>
    public string DescribeShortage(string subject, long bytes) =>
        $"TRYAGAIN The command needs {bytes} bytes, but other large {subject} fill the limit of {budgetBytes}. "
        + "Nothing was written.";

    /// <summary>Waits until there is room for more bytes, and adds them to a client's account.</summary>
    /// <returns>False if there was no room within a minute, or the wait was canceled.</returns>
    public async Task<bool> TryReserveAsync(Account account, long bytes, CancellationToken cancellationToken)
    {
        var waiter = new Waiter(account, bytes);
        lock (_gate)
        {
            _waiters.Add(waiter);
            Grant();
        }

        var startedAt = time.GetTimestamp();
        Task granted = waiter.Granted.Task;
        while (!granted.IsCompleted
            && !cancellationToken.IsCancellationRequested
            && time.GetElapsedTime(startedAt) < WaitTimeout)
        {
            DisconnectStalledHolders();
            await granted.WaitAsync(StallCheckInterval, time, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        lock (_gate)
        {
            _waiters.Remove(waiter);
            Grant();
            return granted.IsCompleted;
        }
    }

    /// <summary>Notes that the node is waiting for a client that holds memory.</summary>
    /// <param name="receivedBytes">All that the client has sent since it connected.</param>
    public void OnIdle(Account account, long receivedBytes)
    {
        lock (_gate)
        {
            if (account.Progress is not { } progress || receivedBytes - progress.ReceivedBytes >= MinProgressBytes)
            {
                account.Progress = (receivedBytes, time.GetTimestamp());
            }

            account.IsIdle = true;
        }
    }

    /// <summary>Returns everything that a client holds.</summary>
    public void Release(Account account)
    {
        lock (_gate)
        {
            _usedBytes -= account.Bytes;
            account.Bytes = 0;
            _holders.Remove(account);
            Invariant.Check(
                _usedBytes >= 0 && (_holders.Count > 0 || _usedBytes == 0),
                $"Bounded Resources: {_holders.Count} clients hold {_usedBytes} bytes for large requests.");
            Grant();
        }
    }

    private void Grant()
    {
        var isFirst = true;
        foreach (var waiter in _waiters.ToArray())
        {
            var account = waiter.Account;
            var isOldest = _holders is [var oldest, ..] ? oldest == account : isFirst;
            var fits = _usedBytes + waiter.Bytes <= budgetBytes && (isFirst || account.Bytes > 0);
            if (!isOldest && !fits)
            {
                isFirst = false;
                continue;
            }

            if (account.Bytes == 0)
            {
                _holders.Add(account);
            }

            account.Bytes += waiter.Bytes;
            account.Progress = null; // The wait for memory does not count against the client.
            _usedBytes += waiter.Bytes;
            _waiters.Remove(waiter);
            waiter.Granted.SetResult();
        }
    }

    private void DisconnectStalledHolders()
    {
        List<Account> stalled;
        lock (_gate)
        {
            stalled = _holders.FindAll(holder => holder is { IsIdle: true, Progress: { } progress }
                && time.GetElapsedTime(progress.Timestamp) > StallTimeout);
        }

        stalled.ForEach(holder => holder.Disconnect());
    }

    /// <summary>The memory that one client holds.</summary>
    /// <param name="disconnect">Closes the client's connection, which then releases the memory.</param>
    public sealed class Account(Action disconnect)
    {
        public long Bytes { get; set; }

        /// <summary>When the client last completed <see cref="MinProgressBytes"/>, and its input by then.</summary>
        public (long ReceivedBytes, long Timestamp)? Progress { get; set; }

        /// <summary>Whether the node is waiting for the client, rather than executing its command.</summary>
        public bool IsIdle
        {
            get => Volatile.Read(ref field);
            set => Volatile.Write(ref field, value);
        }

        public void Disconnect() => disconnect();
    }

    private sealed record Waiter(Account Account, long Bytes)
    {
        public TaskCompletionSource Granted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
