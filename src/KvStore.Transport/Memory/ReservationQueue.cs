namespace KvStore.Transport;

/// <summary>The clients that wait for a large buffer, and the order of their turns. Not thread-safe.</summary>
/// <remarks>
/// The size of a request becomes known one argument at a time, and its reply comes on top, so a client can need more
/// while it holds some. Only the client that has held a request the longest gets memory that is scarce. The others
/// together stay within half of the limit, which leaves it room to finish.
/// </remarks>
internal sealed class ReservationQueue
{
    private readonly LinkedList<Reservation> _waiting = []; // In order of arrival.
    private readonly Dictionary<MemoryAccount, LinkedListNode<Reservation>> _waitingByAccount = [];
    private readonly List<MemoryAccount> _holders = []; // Those that have been granted a request, oldest first.

    public bool IsEmpty => _waiting.Count == 0;

    /// <summary>The reservations that wait, oldest first.</summary>
    public IReadOnlyCollection<Reservation> Waiting => _waiting;

    public void Add(Reservation reservation) =>
        _waitingByAccount.Add(reservation.Account, _waiting.AddLast(reservation));

    /// <summary>Returns the reservations whose turn it is, and whether each may have memory that is scarce.</summary>
    public IEnumerable<(Reservation Reservation, bool IsOldest)> GetCandidates()
    {
        for (var i = 0; i < _holders.Count; i++)
        {
            if (_waitingByAccount.TryGetValue(_holders[i], out var node))
            {
                yield return (node.Value, IsOldest: i == 0);
            }
        }

        if (_waiting.First is { Value: var first })
        {
            yield return (first, IsOldest: _holders.Count == 0);
        }
    }

    /// <summary>Ends the wait of a client, if it has one.</summary>
    public void Finish(MemoryAccount account, bool isGranted)
    {
        if (!_waitingByAccount.Remove(account, out var node))
        {
            return;
        }

        _waiting.Remove(node);
        if (isGranted && node.Value.Use == MemoryUse.Request && !_holders.Contains(account))
        {
            _holders.Add(account);
        }

        node.Value.Result.SetResult(isGranted);
    }

    /// <summary>Forgets a client that has gone, or the request that it has released.</summary>
    public void Update(MemoryAccount account)
    {
        var isGone = account.IsDisposed || account.IsEvicted;
        if (isGone)
        {
            Finish(account, isGranted: false);
        }

        // A client that holds less can stall without being evicted, and so must not keep the others waiting.
        var heldBytes = account.GetBytes(MemoryUse.Request) + account.GetBytes(MemoryUse.Commands);
        if (_holders.Count > 0 && (isGone || heldBytes < StallDetector.MinProgressBytes))
        {
            _holders.Remove(account);
        }
    }

    public sealed record Reservation(MemoryAccount Account, MemoryUse Use, long Bytes)
    {
        public TaskCompletionSource<bool> Result { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
