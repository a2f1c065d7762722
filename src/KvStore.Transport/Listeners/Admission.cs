using System.Diagnostics.Metrics;
using KvStore.Client;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>
/// Limits the connections of a node or a proxy, for its Redis and HTTP listeners together. Thread-safe.
/// </summary>
/// <remarks>
/// Every connection starts unauthenticated, and none is refused before it can say who it is: the oldest unauthenticated
/// one makes room instead. So probes always get in, and a flood cannot keep out a client that logs in promptly. The
/// limit on clients applies only at the login.
/// </remarks>
public sealed class Admission
{
    /// <summary>
    /// How much input a node accepts from a Redis client before its login. A proxy forwards more than this before it
    /// waits for the login, so that the node either reports one or closes the connection.
    /// </summary>
    public const int MaxRedisBytesBeforeLogin = 64 << 10;

    /// <summary>The setting for the time in which a connection must authenticate.</summary>
    public const string TimeoutSetting = "LOGIN_TIMEOUT_MS";

    private const int MaxClientsCeiling = 10_000;

    // These three come out of ClientLimits.ReservedFiles when clients have taken all other file descriptors.
    private const int MinUnauthenticated = 32;
    private const int OperatorReserve = 32;
    private const int MinTunnels = 32;

    // Tunnels are outside the memory budget, but their number is proportional to it. One without credentials may be
    // an attacker's, which fills all of its buffers.
    private const int BudgetBytesPerTunnel = 512 << 10;
    private const int BudgetBytesPerAnonymousTunnel = 4 << 20;

    // A displaced connection holds its memory, outside the budget, until its socket thread gets to close it.
    private const int MaxClosing = 512;

    // Otherwise requests, which are cheaper than connections, could make a newcomer the oldest in no time.
    private static readonly TimeSpan MinRenewalInterval = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan LogInterval = TimeSpan.FromMinutes(1);

    private readonly MemoryBudget _budget;
    private readonly ILogger _logger;
    private readonly int _maxFiles = ClientLimits.MaxOpenFiles - ClientLimits.ReservedFiles;
    private readonly Lock _gate = new();
    private readonly HashSet<AdmissionTicket> _tickets = [];
    private readonly LinkedList<AdmissionTicket> _unauthenticated = []; // Oldest first.
    private readonly BufferShare _buffers = new();
    private readonly List<AdmissionTicket> _tunnels = [];
    private int _clientCount;
    private int _closingCount; // Without the streams of tunnels, which are opened by the thread that closes them.
    private long _dropCount;
    private long? _loggedAt;

    /// <summary>Derives the limits from the memory budget and from the limit of open files.</summary>
    /// <param name="meters">Receives the metrics; null for none.</param>
    public Admission(
        MemoryBudget budget,
        TimeSpan loginTimeout,
        TimeProvider time,
        ILogger<Admission> logger,
        IMeterFactory? meters = null)
    {
        _budget = budget;
        _logger = logger;
        LoginTimeout = loginTimeout;
        Time = time;
        Throttle = new LoginThrottle(time);
        MaxClients = Math.Min(Math.Min(MaxClientsCeiling, budget.MaxConnections), _maxFiles);
        if (meters?.Create(LoginThrottle.MeterName) is not { } meter)
        {
            return;
        }

        Throttle.Observe(meter);
        meter.CreateObservableGauge(
            "kvstore.admission.clients", () => ClientCount, description: "Connections that have authenticated.");
        meter.CreateObservableCounter(
            "kvstore.admission.dropped_connections",
            () => DropCount,
            description: "Connections that were closed before they authenticated.");
    }

    /// <summary>The maximum number of authenticated connections, apart from the operator's reserve.</summary>
    public int MaxClients { get; }

    /// <summary>Whether another client could log in now.</summary>
    public bool HasRoom => CountFreeSlots() > 0;

    /// <summary>Whether unauthenticated connections hold half of their share, so that one may be displaced.</summary>
    public bool IsCrowded => _buffers.Bytes > _budget.UnauthenticatedBytes / 2;

    /// <summary>Explains to a client that there is no room for it.</summary>
    internal string LimitMessage =>
        $"This server has reached its maximum of {MaxClients} clients; close idle connections, or check its limit of "
        + $"open files (ulimit -n) and its {MemoryBudget.Setting}.";

    internal int ClientCount => Volatile.Read(ref _clientCount);

    /// <summary>Whether connections are displaced faster than they close, so that fewer should be accepted.</summary>
    internal bool HasClosingBacklog => Volatile.Read(ref _closingCount) > MaxClosing;

    internal long DropCount => Volatile.Read(ref _dropCount);

    internal TimeSpan LoginTimeout { get; }

    internal TimeProvider Time { get; }

    internal LoginThrottle Throttle { get; }

    private int MaxUnauthenticated =>
        Math.Max(MinUnauthenticated, Math.Min(MaxClients / 2, _maxFiles - _clientCount - _tunnels.Count));

    /// <summary>Registers a new connection as unauthenticated, and starts its deadline.</summary>
    /// <param name="tunnel">The ticket of the tunnel, if the connection is one of its streams.</param>
    /// <returns>The ticket, which is also a feature of the connection. Dispose it when that has closed.</returns>
    public AdmissionTicket Enter(ConnectionContext connection, AdmissionTicket? tunnel = null)
    {
        var ticket = new AdmissionTicket(this, connection, tunnel);
        connection.Features.Set(ticket);
        lock (_gate)
        {
            _tickets.Add(ticket);
            ChangeState(ticket, AdmissionState.Unauthenticated);
        }

        ticket.OnMemoryChanged(); // A TLS handshake may have started already.
        DropExcess();
        return ticket;
    }

    /// <summary>Closes every connection immediately.</summary>
    public void AbortAll()
    {
        AdmissionTicket[] tickets;
        lock (_gate)
        {
            tickets = [.. _tickets];
        }

        Array.ForEach(tickets, static ticket => ticket.Connection.Abort());
    }

    internal bool TryAdmit(AdmissionTicket ticket, bool isOperator)
    {
        lock (_gate)
        {
            var hasRoom = isOperator ? CountFreeSlots() > -OperatorReserve : HasRoom && !ticket.IsForOperatorOnly;
            if (ticket.State == AdmissionState.Unauthenticated && hasRoom)
            {
                ChangeState(ticket, AdmissionState.Client);
                if (ticket.Tunnel is { } tunnel)
                {
                    ChangeState(tunnel, AdmissionState.Member);
                }
            }

            return ticket.IsAdmitted;
        }
    }

    internal bool TryAdmitTunnel(AdmissionTicket ticket, bool hasCredentials)
    {
        var bytesPerTunnel = hasCredentials ? BudgetBytesPerTunnel : BudgetBytesPerAnonymousTunnel;
        var maxTunnels = Math.Max(MinTunnels, Math.Min(_budget.LimitBytes / bytesPerTunnel, MaxClients / 8));
        AdmissionTicket? displaced = null;
        lock (_gate)
        {
            if (ticket.State == AdmissionState.Closed)
            {
                return false;
            }

            if (_tunnels.Count >= maxTunnels)
            {
                displaced = _tunnels.Find(static tunnel => tunnel.State == AdmissionState.Unauthenticated);
                if (displaced is null)
                {
                    return false;
                }

                ChangeState(displaced, AdmissionState.Closed);
            }

            ticket.IsTunnel = true;
            _tunnels.Add(ticket);
            ChangeState(ticket, hasCredentials ? AdmissionState.Member : AdmissionState.Unauthenticated);
        }

        Drop(displaced, "a newer tunnel needs the room");
        return true;
    }

    internal void SetState(AdmissionTicket ticket, AdmissionState state)
    {
        lock (_gate)
        {
            ChangeState(ticket, state);
        }
    }

    internal void Leave(AdmissionTicket ticket)
    {
        lock (_gate)
        {
            ChangeState(ticket, AdmissionState.Closed);
            _closingCount -= _tickets.Remove(ticket) && ticket.Tunnel is null ? 1 : 0;
        }
    }

    internal void Renew(AdmissionTicket ticket)
    {
        lock (_gate)
        {
            if (ticket.State == AdmissionState.Unauthenticated
                && Time.GetElapsedTime(ticket.QueuedAt) >= MinRenewalInterval)
            {
                _unauthenticated.Remove(ticket.QueueNode);
                Enqueue(ticket);
            }
        }
    }

    internal void OnDeadline(AdmissionTicket ticket)
    {
        lock (_gate)
        {
            if (ticket.State != AdmissionState.Unauthenticated)
            {
                return;
            }

            ChangeState(ticket, AdmissionState.Closed);
        }

        Drop(ticket, $"it took longer than {TimeoutSetting}");
    }

    internal void OnBuffersChanged(AdmissionTicket ticket, long bytes, bool isBeingServed)
    {
        lock (_gate)
        {
            _buffers.Set(ticket, ticket.State == AdmissionState.Unauthenticated ? bytes : 0, isBeingServed);
        }

        DropExcess();
    }

    private int CountFreeSlots() => Math.Min(MaxClients, _maxFiles - _tunnels.Count) - _clientCount;

    private void Enqueue(AdmissionTicket ticket)
    {
        ticket.QueuedAt = Time.GetTimestamp();
        _unauthenticated.AddLast(ticket.QueueNode);
    }

    private void ChangeState(AdmissionTicket ticket, AdmissionState state)
    {
        switch (ticket.State)
        {
            case AdmissionState.Closed:
                return;
            case AdmissionState.Unauthenticated:
                _unauthenticated.Remove(ticket.QueueNode);
                _buffers.Set(ticket, bytes: 0, isBeingServed: false);
                ticket.SuspendDeadline();
                break;
            case AdmissionState.Client:
                _clientCount--;
                break;
        }

        ticket.State = state;
        switch (state)
        {
            case AdmissionState.Unauthenticated:
                Enqueue(ticket);
                ticket.RestartDeadline();
                break;
            case AdmissionState.Client:
                _clientCount++;
                break;
            case AdmissionState.Closed:
                _closingCount += ticket.Tunnel is null ? 1 : 0;
                if (ticket.IsTunnel)
                {
                    _tunnels.Remove(ticket);
                }

                break;
        }
    }

    // Buffers get a quarter of the budget, which would otherwise evict its largest holder: an authenticated client.
    private void DropExcess()
    {
        while (true)
        {
            AdmissionTicket? oldest;
            lock (_gate)
            {
                oldest = _unauthenticated.Count > MaxUnauthenticated ? _unauthenticated.First!.Value
                    : _buffers.Bytes > _budget.UnauthenticatedBytes ? _buffers.FindVictim()
                    : null;
                if (oldest is null)
                {
                    return;
                }

                ChangeState(oldest, AdmissionState.Closed);
            }

            Drop(oldest, "newer connections need the room");
        }
    }

    private void Drop(AdmissionTicket? ticket, string reason)
    {
        if (ticket is null)
        {
            return;
        }

        ticket.Drop();
        long dropCount;
        lock (_gate)
        {
            dropCount = ++_dropCount;
            if (_loggedAt is { } loggedAt && Time.GetElapsedTime(loggedAt) < LogInterval)
            {
                return;
            }

            _loggedAt = Time.GetTimestamp();
        }

        _logger.UnauthenticatedClientDropped($"{ticket.Connection.RemoteEndPoint}", reason, dropCount);
    }
}
