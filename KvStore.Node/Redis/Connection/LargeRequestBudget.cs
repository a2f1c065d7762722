namespace KvStore.Node.Redis.Connection;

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
    /// <summary>How long a client can hold memory without sending anything while others wait for memory.</summary>
    public static readonly TimeSpan StallTimeout = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan WaitTimeout = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan StallCheckInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();
    private readonly List<Account> _holders = []; // Oldest first.
    private readonly List<Waiter> _waiters = [];
    private long _usedBytes;

    public long BudgetBytes => budgetBytes;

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

    /// <summary>Returns everything that a client holds.</summary>
    public void Release(Account account)
    {
        lock (_gate)
        {
            _usedBytes -= account.Bytes;
            account.Bytes = 0;
            _holders.Remove(account);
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
            account.IdleSince = null;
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
            stalled = _holders.FindAll(
                holder => holder.IdleSince is { } since && time.GetElapsedTime(since) > StallTimeout);
        }

        stalled.ForEach(holder => holder.Disconnect());
    }

    /// <summary>The memory that one client holds.</summary>
    /// <param name="disconnect">Closes the client's connection, which then releases the memory.</param>
    public sealed class Account(Action disconnect)
    {
        private long _idleSince;

        public long Bytes { get; set; }

        /// <summary>The timestamp since which the node has been waiting for the client; null if it is not.</summary>
        public long? IdleSince
        {
            get => Volatile.Read(ref _idleSince) is not 0 and var timestamp ? timestamp : null;
            set => Volatile.Write(ref _idleSince, value ?? 0);
        }

        public void Disconnect() => disconnect();
    }

    private sealed record Waiter(Account Account, long Bytes)
    {
        public TaskCompletionSource Granted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
