using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>What one client holds of the <see cref="LargeRequestBudget"/>.</summary>
internal sealed class RequestMemory(RedisConnection connection)
{
    private readonly LargeRequestBudget _budget = connection.Server.RequestBudget;
    private LargeRequestBudget.Account? _account;

    public bool IsHeld => _account is not null;

    /// <summary>The input that has been consumed so far, by which the client's progress is measured.</summary>
    public long ConsumedBytes { get; set; }

    /// <summary>The size of the requests queued by <c>MULTI</c> for which the client holds no memory.</summary>
    public long UnreservedMultiBytes =>
        connection.Multi is { HasErrors: false } multi ? multi.ReceivedBytes - (_account?.Bytes ?? 0) : 0;

    /// <summary>Notes that the node waits for the client to send more, or for its blocking command.</summary>
    public void OnIdle()
    {
        if (_account is { } account)
        {
            _budget.OnIdle(account, ConsumedBytes);
        }
    }

    public void OnBusy() => _account?.IsIdle = false;

    /// <summary>Sends the replies that are ready, and then waits for more memory.</summary>
    /// <returns>False if there was no room in time.</returns>
    public async Task<bool> TryReserveAsync(long bytes)
    {
        await connection.Output.SendReadyAsync();
        _account ??= new LargeRequestBudget.Account(connection.Abort);
        return await _budget.TryReserveAsync(_account, bytes, connection.Server.Stopping);
    }

    /// <summary>
    /// Runs after a request of a client that holds memory, or that has queued a lot. Memory is returned once the
    /// commands have replied, and a transaction of many small commands counts like one large request.
    /// </summary>
    public async ValueTask SettleAsync()
    {
        if (connection.Multi is null)
        {
            await connection.Output.DrainAsync(drainAll: true);
            Release();
        }
        else if (UnreservedMultiBytes is > Limits.LargeBytes and var bytes && !await TryReserveAsync(bytes))
        {
            connection.Multi.OnRejected();
        }
    }

    public void Release()
    {
        if (_account is { } account)
        {
            _budget.Release(account);
            _account = null;
        }
    }
}
