using System.Net;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using KvStore.Client;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>One connection's standing with <see cref="Admission"/>, and its logins. Thread-safe.</summary>
public sealed class AdmissionTicket : IDisposable, IThreadPoolWorkItem
{
    /// <summary>Only <see cref="Admission"/> changes it, under its lock.</summary>
    internal volatile AdmissionState State;

    private readonly Admission _admission;
    private readonly MemoryAccount? _account;
    private readonly ITimer _deadline;
    private readonly CancellationTokenSource _dropped = new();
    private int _throttleSlot;
    private int? _lastGuessHash;

    // The latest login, which ends its wait at _loginTurn. Protected by a lock on _dropped.
    private string? _credentials;
    private TimeSpan _loginTurn;

    internal AdmissionTicket(Admission admission, ConnectionContext connection, AdmissionTicket? tunnel)
    {
        _admission = admission;
        Connection = connection;
        Tunnel = tunnel;
        QueueNode = new(this);
        SetClientAddress(connection.RemoteEndPoint as IPEndPoint);
        _deadline = admission.Time.CreateTimer(
            _ => admission.OnDeadline(this), state: null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        _account = connection.Features.Get<MemoryAccount>();
        _account?.Changed = OnMemoryChanged;
    }

    /// <summary>Whether the connection has authenticated and found room, so that it cannot be displaced.</summary>
    public bool IsAdmitted => State is AdmissionState.Client or AdmissionState.Member;

    /// <summary>Whether <see cref="RestrictToOperator"/> has been called.</summary>
    public bool IsForOperatorOnly { get; private set; }

    /// <summary>A token that is canceled when the connection is displaced, or misses its deadline.</summary>
    public CancellationToken Dropped => _dropped.Token;

    /// <summary>Explains to the client why <see cref="TryAdmit"/> has failed.</summary>
    public string RefusalMessage => State == AdmissionState.Closed
        ? $"This connection did not authenticate before {Admission.TimeoutSetting} had passed or newer connections "
            + "needed the room; connect again."
        : IsForOperatorOnly ? "The proxy has no room for more." : _admission.LimitMessage;

    /// <summary>Whether the current request has no effect, so that it can be displaced while it is served.</summary>
    public bool IsRequestRepeatable
    {
        get;
        set
        {
            field = value;
            OnMemoryChanged();
        }
    }

    internal ConnectionContext Connection { get; }

    internal AdmissionTicket? Tunnel { get; }

    /// <summary>Whether the current HTTP request comes from a proxy that slows its clients down itself.</summary>
    internal bool IsFromTrustedProxy { get; set; }

    /// <summary>How many HTTP requests got a client error while the connection was not admitted.</summary>
    internal int RejectedRequestCount { get; set; }

    // Admission changes the members below, under its lock.

    internal bool IsTunnel { get; set; }

    internal LinkedListNode<AdmissionTicket> QueueNode { get; }

    internal long QueuedAt { get; set; }

    /// <summary>Counts the connection as a client, after it has authenticated.</summary>
    /// <param name="isOperator">Whether it may use the room that is reserved for the operator.</param>
    /// <returns>False if there is no room, in which case the connection still counts as unauthenticated.</returns>
    public bool TryAdmit(bool isOperator) => IsAdmitted || _admission.TryAdmit(this, isOperator);

    /// <summary>Counts the connection as a proxy's tunnel.</summary>
    /// <param name="hasCredentials">If false, it can be displaced until one of its streams has authenticated.</param>
    /// <returns>False if there are too many tunnels.</returns>
    public bool TryAdmitTunnel(bool hasCredentials) => _admission.TryAdmitTunnel(this, hasCredentials);

    /// <summary>Exempts the connection from all limits, because it is a peer's.</summary>
    public void AdmitPeer() => _admission.SetState(this, AdmissionState.Member);

    /// <summary>Counts the connection as unauthenticated again.</summary>
    public void Revoke() => _admission.SetState(this, AdmissionState.Unauthenticated);

    /// <summary>Treats the connection as if the limit on clients were reached, as it is at its proxy.</summary>
    public void RestrictToOperator()
    {
        IsForOperatorOnly = true;
        Revoke();
    }

    /// <summary>Gives an unauthenticated connection the whole time to authenticate again.</summary>
    public void RestartDeadline()
    {
        if (State == AdmissionState.Unauthenticated && !IsTunnel)
        {
            _deadline.Change(_admission.LoginTimeout, Timeout.InfiniteTimeSpan);
        }
    }

    /// <summary>Stops the deadline while it is not the client's turn. The connection can still be displaced.</summary>
    public void SuspendDeadline()
    {
        if (State == AdmissionState.Unauthenticated)
        {
            _deadline.Change(Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }
    }

    /// <summary>Attributes the connection's logins to an address, such as one that a trusted proxy has named.</summary>
    public void SetClientAddress(IPEndPoint? address) => _throttleSlot = LoginThrottle.GetSlot(address?.Address);

    /// <summary>
    /// Waits until credentials may be checked. Concurrent logins on one connection wait one after the other.
    /// </summary>
    /// <param name="credentials">What an HTTP client sends with each request. It waits only when that changes.</param>
    /// <exception cref="OperationCanceledException">The connection has been dropped.</exception>
    public Task WaitForLoginAsync(string? credentials = null)
    {
        var throttle = _admission.Throttle;
        var delay = throttle.GetDelay(_throttleSlot);
        if (delay == TimeSpan.Zero)
        {
            _credentials = credentials;
            return Task.CompletedTask;
        }

        lock (_dropped)
        {
            var now = throttle.Now;
            if (credentials is null || !AreEqual(credentials, _credentials))
            {
                _credentials = credentials;
                _loginTurn = (_loginTurn > now ? _loginTurn : now) + delay;
                throttle.CountDelay();
            }

            // A hang-up does not end the wait: a client that has closed its side can still read the answer.
            return _loginTurn > now ? Task.Delay(_loginTurn - now, _admission.Time, Dropped) : Task.CompletedTask;
        }
    }

    /// <summary>Checks the token that a proxy presents, and records a failure if it is wrong.</summary>
    /// <exception cref="OperationCanceledException">The connection has been dropped.</exception>
    public async ValueTask<bool> AuthenticateProxyAsync(string presented, string expected)
    {
        await WaitForLoginAsync(presented);
        var isCorrect = AreEqual(presented, expected);
        if (!isCorrect)
        {
            OnLoginFailed();
        }

        return isCorrect;
    }

    /// <summary>Records wrong credentials, which delays the next logins from the client's address.</summary>
    public void OnLoginFailed()
    {
        _credentials = null;
        _admission.Throttle.RecordFailure(_throttleSlot);
    }

    /// <summary>Frees the connection's room.</summary>
    public void Dispose()
    {
        _admission.Leave(this);
        _deadline.Dispose();
    }

    /// <summary>Records a failure unless it repeats the last one, as each request of an honest client would.</summary>
    internal void OnGuessFailed(string credentials)
    {
        var hash = credentials.GetHashCode(StringComparison.Ordinal); // It has a random seed.
        if (hash != _lastGuessHash)
        {
            _lastGuessHash = hash;
            _admission.Throttle.RecordFailure(_throttleSlot);
        }
    }

    /// <summary>Notes that an unauthenticated connection is in use, so that idle ones are displaced first.</summary>
    internal void Renew() => _admission.Renew(this);

    /// <summary>Counts all that an unauthenticated connection holds toward the share of such connections.</summary>
    internal void OnMemoryChanged()
    {
        if (State == AdmissionState.Unauthenticated && !IsTunnel && _account is not null)
        {
            var isBeingServed = _account.GetBytes(MemoryUse.Commands) > 0 && _account.GetBytes(MemoryUse.Output) == 0;
            var bytes = _account.Bytes - _account.GetBytes(MemoryUse.Connection);
            _admission.OnBuffersChanged(this, bytes, isBeingServed && !IsRequestRepeatable);
        }
    }

    // The caller may hold the lock of any connection. Aborting on the thread that reads this one also keeps a flood
    // from outrunning the aborts.
    internal void Drop()
    {
        _account?.Dispose();
        _ = _dropped.CancelAsync();
        Connection.Post(this);
    }

    void IThreadPoolWorkItem.Execute() => Connection.Abort();

    private static bool AreEqual(ReadOnlySpan<char> left, ReadOnlySpan<char> right) =>
        CryptographicOperations.FixedTimeEquals(MemoryMarshal.AsBytes(left), MemoryMarshal.AsBytes(right));
}
