using KvStore.Commands;
using KvStore.Node.Replication;
using KvStore.Node.Sharding;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// The authentication state of one connection. The user's permissions can change at any time, and a change applies from
/// the client's next command.
/// </summary>
/// <remarks>
/// As in Redis, a login outlasts its password. The exception is a provisional login, which has proved nothing: one as a
/// default user without a password, on a node that may have missed a change, or on a shard that is no member. It lasts
/// only while its user accepts the password that it presented.
/// </remarks>
internal sealed class AclSession(RedisConnection connection)
{
    private const string DeniedError = $"DENIED {ProtectedMode.ClientRefusal}";

    private readonly UserStore _users = connection.Server.Users;
    private UserSnapshot _snapshot = connection.Server.Users.Current;
    private readonly CatchUpTracker _catchUp = connection.Server.Node.CatchUp;
    private volatile byte[]? _provisionalPassword; // Null unless the login is provisional; empty without a login.
    private bool _wasRefused; // The node admitted no clients at the last reset.
    private bool _wasOutOfSync = true;
    private bool _isUnrestricted; // The common case, in which authorizing a command costs one branch.

    /// <summary>The client's user, or null if the client is not authenticated.</summary>
    public User? User
    {
        get;
        private set
        {
            field = value;
            _isUnrestricted = value is { IsRestricted: false };
        }
    }

    /// <summary>The credentials of a relayed client, which its proxy presents again after a failover.</summary>
    public (string UserName, byte[] Password)? Credentials { get; private set; }

    /// <summary>Whether the client has presented the cluster secret.</summary>
    public bool IsOperator => User == _users.Operator;

    /// <summary>The shard's membership when the current request began. <see cref="User"/> is no older.</summary>
    public ShardMembership Membership { get; private set; }

    /// <summary>Whether the client has asked for messages or invalidations before its shard had the users.</summary>
    public bool HasUncheckedSubscription { get; set; }

    /// <summary>Whether protected mode keeps the client from being a user without a password.</summary>
    public bool IsDenied => connection.IsRemote && _users.IsProtected;

    private string CatchingUpError => $"LOADING {_users.CatchingUpMessage}";

    /// <summary>
    /// Enters the state of a new connection: the default user if that needs no password and the node admits this
    /// client, otherwise unauthenticated.
    /// </summary>
    public void Reset()
    {
        _wasRefused = !_users.AdmitsClients;
        var defaultUser = _wasRefused ? null : _users.Current.Find(User.DefaultName);
        var isProtected = connection.IsRemote && connection.Server.Options.IsProtected;
        User = defaultUser is { IsPasswordless: true } && !isProtected ? defaultUser : null;
        _provisionalPassword = [];
        Credentials = null;
    }

    /// <summary>Authenticates the client as a user.</summary>
    /// <param name="commandName">The command that carries the credentials, for the ACL log.</param>
    /// <returns>Null on success; the error if the credentials are wrong or cannot be checked yet.</returns>
    /// <exception cref="CommandException">There are too many clients.</exception>
    public string? CheckAndLogIn(string userName, ReadOnlySpan<byte> password, string commandName)
    {
        // These are read first, because the node can catch up at any moment.
        var isInSync = _catchUp.IsInSync;
        var admitsClients = _users.AdmitsClients;
        if (_users.Authenticate(userName, password) is not { } user)
        {
            if (admitsClients || !_users.IsKnownPassword(userName, password))
            {
                connection.Ticket.OnLoginFailed();
            }

            if (!admitsClients)
            {
                return CatchingUpError;
            }

            _users.Log.Add("auth", AclContext.TopLevel, commandName, userName, ClientInfo.Format(connection));
            return "WRONGPASS invalid username-password pair or user is disabled.";
        }

        if (user != _users.Operator && user.HasNoPassword && IsDenied)
        {
            if (_users.MayBeGuess(user, password))
            {
                connection.Ticket.OnLoginFailed();
            }

            return DeniedError;
        }

        // A client that is not admitted yet has found no room, which the operator would have.
        var isMember = Membership == ShardMembership.Member;
        var differsFromOperator = user.DiffersFromOperator || !isMember || !connection.Ticket.IsAdmitted;
        if (_users.MayBeGuess(user, password) && differsFromOperator)
        {
            connection.Ticket.OnLoginFailed();
        }

        connection.Admit(user);
        var isOpen = user != _users.Operator && user is { Name: User.DefaultName, HasNoPassword: true };
        var isProvisional = !isInSync || !isMember || isOpen;
        _provisionalPassword = null; // Another thread must not check one user against the other's password.
        User = user;
        _provisionalPassword = isProvisional ? password.ToArray() : null;
        Credentials = connection.Relay is null ? null : (userName, password.ToArray());
        return null;
    }

    /// <summary>
    /// Runs the client's change of the users. If it succeeds, the login is no longer provisional, so that a client is
    /// not disconnected when it secures the default user.
    /// </summary>
    public async Task<Reply> ChangeUsersAsync(Func<Task<Reply>> change)
    {
        // The change can become visible before its reply arrives.
        var provisionalPassword = _provisionalPassword;
        _provisionalPassword = null;
        var isChanged = false;
        try
        {
            var reply = await change();
            isChanged = reply.Kind != ReplyKind.Error;
            return reply;
        }
        finally
        {
            _provisionalPassword = isChanged ? null : provisionalPassword;

            // Reloading also applies the change to every client of this node before the reply is sent.
            if (!IsValidIn(_users.Current))
            {
                connection.Kill();
            }
        }
    }

    /// <summary>Waits briefly for a node that is catching up, unless the client is the operator.</summary>
    /// <param name="input">The requests that the client has sent.</param>
    /// <exception cref="OperationCanceledException">The connection has been dropped.</exception>
    public async ValueTask WaitForAdmissionAsync(ReadOnlySequence<byte> input)
    {
        if (!_users.AdmitsClients && !StartsWithOperatorLogin(input))
        {
            var dropped = connection.Ticket.Dropped;
            await connection.Server.Node.WaitForCatchUpAsync(dropped);
            dropped.ThrowIfCancellationRequested();
        }
    }

    /// <summary>Gives a client that was refused the default user, if the node now allows that.</summary>
    public void RetryAdmission()
    {
        if (_wasRefused && User is null)
        {
            Reset();
        }
    }

    /// <summary>Brings the session up to date before a request. It can read from disk.</summary>
    public void BeginRequest()
    {
        // A node that catches up can show a change of the users at the same instant as much later data. The cached
        // users follow a moment later, which is too late. So it is for a shard that has just joined.
        var membership = connection.Server.Shards?.Membership ?? ShardMembership.Member;
        var isOutOfSync = !_catchUp.IsInSync;
        if (isOutOfSync || _wasOutOfSync || membership != Membership)
        {
            Membership = membership;
            _wasOutOfSync = isOutOfSync;
            if (IsValidIn(_users.Current) && membership == ShardMembership.Member)
            {
                HasUncheckedSubscription = false;
            }
        }

        RetryAdmission();
        Refresh();
    }

    /// <summary>Returns the error for a client without a user.</summary>
    /// <param name="noAuthError">The error unless the cause is protected mode, or that the node catches up.</param>
    public string DescribeMissingLogin(string noAuthError) =>
        _wasRefused || !_users.AdmitsClients ? CatchingUpError
        : IsDenied ? DeniedError
        : noAuthError;

    /// <summary>Picks up changes to the user, and closes the connection if the client has lost its user.</summary>
    public void Refresh()
    {
        var snapshot = _users.Cached;
        if (snapshot == _snapshot)
        {
            return;
        }

        _snapshot = snapshot;
        if (User is null)
        {
            Reset(); // The default user may no longer need a password.
            return;
        }

        User = FindCurrentVersion(snapshot, User);
        if (User is null)
        {
            connection.Kill();
        }
    }

    /// <summary>
    /// Returns whether the client may stay connected: its user still exists, and may use every channel that the client
    /// has subscribed to. Thread-safe.
    /// </summary>
    public bool IsValidIn(UserSnapshot snapshot)
    {
        if (User is not { } user)
        {
            return true;
        }

        if (FindCurrentVersion(snapshot, user) is not { } current)
        {
            return false;
        }

        return !current.IsRestricted
            || (!HasUncheckedSubscription
                && connection.Subscriber?.AllSubscriptionsSatisfy(current.CanSubscribe) != false);
    }

    /// <inheritdoc cref="IRedisCaller.CheckPermission"/>
    public string? CheckPermission(Command command, Arguments request, string context, Transaction? txn = null)
    {
        if (_isUnrestricted)
        {
            return null;
        }

        if (User is not { } user)
        {
            return command.Has(CommandFlags.NoAuth) ? null : DescribeMissingLogin("NOAUTH Authentication required.");
        }

        if (user.Check(command, request, txn) is not { } denial)
        {
            return null;
        }

        LogDenial(denial.ReasonName, context, denial.Subject, user.Name, txn);
        var prefix = context == AclContext.Lua ? "ERR ACL failure in script:" : "NOPERM";
        return $"{prefix} {denial.DescribeRedacted(user)}";
    }

    // Only the forms in which a wrong password counts as a failure qualify, because the wait reveals that it is wrong.
    private bool StartsWithOperatorLogin(ReadOnlySequence<byte> input)
    {
        if (!new RequestReader { IsUnauthenticated = true }.TryRead(ref input, out var request))
        {
            return false;
        }

        if (request.Count is 2 or 3 && request.Is(0, "AUTH"u8))
        {
            return _users.IsClusterSecret(request[request.Count - 1].Span);
        }

        return request.Count >= 5
            && request.Is(0, "HELLO"u8)
            && request[1].Span is [(byte)'2' or (byte)'3']
            && request.Is(2, "AUTH"u8)
            && _users.IsClusterSecret(request[4].Span);
    }

    private void LogDenial(string reason, string context, string subject, string userName, Transaction? txn)
    {
        if (txn is null)
        {
            _users.Log.Add(reason, context, subject, userName, ClientInfo.Format(connection));
            return;
        }

        var effects = CallerEffects.GetOrCreate(txn, connection);
        effects.Denials ??= new PendingDenials(_users.Log, userName, ClientInfo.Format(connection));
        effects.Denials.Add(reason, context, subject);
    }

    // Returns null if the user has been deleted, or no longer accepts a provisional login.
    private User? FindCurrentVersion(UserSnapshot snapshot, User user)
    {
        if (user == _users.Operator)
        {
            return user;
        }

        if (snapshot.Find(user.Name) is not { } current || current.Id != user.Id)
        {
            return null;
        }

        return _provisionalPassword is not { } password || current.AcceptsPassword(password) ? current : null;
    }
}
