using System.Security.Cryptography;
using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>
/// Numbers the <see cref="RelayAttempt"/>s of one Redis connection or HTTP request, and remembers whether an earlier
/// one has left requests in doubt.
/// </summary>
internal sealed class AttemptHistory
{
    /// <summary>
    /// How many leaders may be lost with the same request in flight. The request may be what stops them, and must not
    /// stop one node after another. With fewer, a failure during the recovery would reach the client.
    /// </summary>
    public const int MaxLostLeaders = 3;

    /// <summary>How many connections may be lost with the same request in flight, also to a single leader.</summary>
    public const int MaxLostConnections = 10;

    private long? _sessionId;
    private long _number;
    private long _inDoubtTerm;
    private (string NodeId, long Term)? _lastLost;
    private int _lostLeaderCount;
    private int _lostConnectionCount;
    private (long Term, long Timestamp, TimeSpan HeldFor)? _firstRefusal;

    /// <summary>Whether an unanswered request may have taken effect.</summary>
    public bool IsInDoubt => _inDoubtTerm > 0;

    /// <summary>For how long one leader has been handing the same request back; zero if none has.</summary>
    public TimeSpan GetRefusedFor(TimeProvider time) =>
        _firstRefusal is { } first ? first.HeldFor + time.GetElapsedTime(first.Timestamp) : default;

    /// <summary>Starts an attempt.</summary>
    /// <param name="afterIndex">See <see cref="RelayAttempt.AfterIndex"/>.</param>
    public RelayAttempt StartAttempt(Upstream leader, long afterIndex) =>
        new(_sessionId ??= CreateSessionId(), ++_number, leader.Term, _inDoubtTerm, afterIndex);

    /// <summary>Notes that a leader may have logged an unanswered request.</summary>
    public void OnInDoubt(Upstream leader) => _inDoubtTerm = Math.Max(_inDoubtTerm, leader.Term);

    /// <summary>Notes that a session has left a leader.</summary>
    /// <param name="isRefused">Whether that leader has handed a request back without executing it.</param>
    /// <param name="heldFor">How much of the time before that counts for <see cref="GetRefusedFor"/>.</param>
    public void OnLeft(Upstream leader, bool isRefused, TimeProvider time, TimeSpan heldFor)
    {
        if (!isRefused || _firstRefusal?.Term != leader.Term)
        {
            _firstRefusal = isRefused ? (leader.Term, time.GetTimestamp(), heldFor) : null;
        }
    }

    /// <summary>Notes that no request is in doubt any more.</summary>
    public void OnResolved() => _inDoubtTerm = 0;

    /// <summary>Counts a connection that has ended without a word, and its leader unless that is counted.</summary>
    /// <returns>False if the requests must not be sent again.</returns>
    public bool TryRecordLoss(Upstream leader)
    {
        _lostLeaderCount += (leader.NodeId, leader.Term) == _lastLost ? 0 : 1;
        _lastLost = (leader.NodeId, leader.Term);
        _lostConnectionCount++;
        return _lostLeaderCount < MaxLostLeaders && _lostConnectionCount < MaxLostConnections;
    }

    /// <summary>Notes that a leader has survived the request with which the earlier ones were lost.</summary>
    public void OnProgress()
    {
        _lostLeaderCount = 0;
        _lostConnectionCount = 0;
        _lastLost = null;
        _firstRefusal = null;
    }

    private static long CreateSessionId()
    {
        Span<byte> bytes = stackalloc byte[sizeof(long)];
        RandomNumberGenerator.Fill(bytes);
        return BitConverter.ToInt64(bytes) & long.MaxValue;
    }
}
