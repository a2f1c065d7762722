using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// Charges one client's large requests, its open transaction and its session to its <see cref="MemoryAccount"/>. The
/// transport, the reply queue and the subscriber charge their own buffers. Only the request loop may use it.
/// </summary>
internal sealed class ClientMemory(RedisConnection connection)
{
    private const int TransactionStepBytes = 256 << 10; // What a large transaction reserves ahead.

    private const int BlockingKeyBytes = 256; // An estimate of the objects that surround a key.
    private const int LargeSessionBytes = 256 << 10; // About a thousand subscriptions.

    private readonly MemoryAccount _account = connection.Account;
    private MemoryCharge _request = new(connection.Account, MemoryUse.Request);
    private MemoryCharge _session = new(connection.Account, MemoryUse.State);

    // Input that was read ahead is charged already, and the client could wait in vain for that memory. So the charge
    // of a large request lacks up to _borrowedBytes of _reservedBytes, until that input has moved into it.
    private long _reservedBytes;
    private long _borrowedBytes;

    /// <summary>Whether <see cref="UpdateChargeAsync"/> must run after the current request.</summary>
    public bool MustUpdateCharge => _request.Bytes != 0 || _borrowedBytes != 0 || connection.Multi is not null;

    /// <summary>Whether a pass over the client's subscriptions or prefixes would hold up a socket thread.</summary>
    public bool HasLargeSession => _account.GetBytes(MemoryUse.State) > LargeSessionBytes;

    /// <summary>Returns the error for a command that has found no room.</summary>
    /// <param name="subject">What needed the memory, such as "The request".</param>
    public static string DescribeShortage(MemoryBudget budget, string subject, long bytes) =>
        $"{(bytes > budget.MaxReservedBytes ? "OOM" : "TRYAGAIN")} {budget.DescribeShortage(subject, bytes)} "
        + "Nothing was written.";

    /// <summary>Charges what the client's requests have added to its session. Call before waiting for more.</summary>
    /// <param name="parserBytes">What the parser holds for a request that has not fully arrived.</param>
    public void UpdateSession(long parserBytes = 0)
    {
        UpdateBorrowed(_account.GetBytes(MemoryUse.ReadAhead));
        var textLength = connection.Name.Length + connection.LibraryName.Length + connection.LibraryVersion.Length;
        var keyBytes = (connection.WatchedKeys?.Bytes ?? 0) + (connection.Tracking?.Prefixes?.Bytes ?? 0);
        _session.Set(parserBytes + (textLength * sizeof(char)) + keyBytes);
    }

    /// <summary>Notes that the request or transaction has arrived, so that its memory is up to the node.</summary>
    public void OnExecuting()
    {
        UpdateBorrowed(readAheadBytes: 0);
        if (_request.Bytes != 0)
        {
            _request.ChangeUse(MemoryUse.Commands);
        }
    }

    /// <summary>Notes that a request blocks for as long as the client wishes.</summary>
    public void OnBlocked(Arguments request)
    {
        _request.ChangeUse(MemoryUse.Request);
        _request.Set(Math.Max(_request.Bytes, (2L * request.ByteCount) + ((long)request.Count * BlockingKeyBytes)));
    }

    /// <summary>Sends all replies, whose memory the wait would otherwise hold up, and then waits for more.</summary>
    /// <param name="inputBytes">How much of the memory is for what the client sends next.</param>
    /// <returns>Null on success; otherwise the error for the client.</returns>
    public async Task<string?> TryReserveAsync(string subject, long bytes, long inputBytes = 0)
    {
        UpdateBorrowed(readAheadBytes: 0);
        var borrowedBytes = Math.Min(Math.Min(inputBytes, bytes - 1), _account.GetBytes(MemoryUse.ReadAhead));
        await connection.Output.DrainAsync(drainAll: true);
        await connection.Output.SendReadyAsync();
        if (_request.Bytes + bytes > _account.Budget.MaxReservedBytes
            || !await _account.TryReserveAsync(MemoryUse.Request, bytes - borrowedBytes, connection.Server.Stopping))
        {
            return DescribeShortage(_account.Budget, subject, _request.Bytes + bytes);
        }

        _reservedBytes = _request.Bytes + bytes;
        _borrowedBytes = borrowedBytes;
        _request.OnReserved(bytes - borrowedBytes);
        return null;
    }

    /// <summary>
    /// Returns the memory of a request once it has its reply, or charges for a command that <c>MULTI</c> has queued. A
    /// transaction of many small commands waits for memory like one large request.
    /// </summary>
    public async ValueTask UpdateChargeAsync()
    {
        UpdateBorrowed(readAheadBytes: 0);
        if (connection.Multi is not { } multi)
        {
            if (_request.Bytes >= Limits.LargeBytes)
            {
                await connection.Output.DrainAsync(drainAll: true);
                UpdateSession(); // The next request may block.
            }

            _request.Set(0);
        }
        else if (multi.HeldBytes <= Limits.LargeBytes)
        {
            _request.Set(multi.HeldBytes);
        }
        else if (multi.HeldBytes - _request.Bytes is > 0 and var missingBytes
            && await TryReserveAsync("The transaction", missingBytes + TransactionStepBytes) is { } error)
        {
            multi.Abort(error);
            _request.Set(0);
        }

        _request.ChangeUse(MemoryUse.Request);
    }

    private void UpdateBorrowed(long readAheadBytes)
    {
        if (_borrowedBytes > readAheadBytes)
        {
            _borrowedBytes = readAheadBytes;
            _request.Set(_reservedBytes - _borrowedBytes);
        }
    }
}
