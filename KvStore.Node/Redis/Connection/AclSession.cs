using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// The authentication state of one connection. The user's permissions can change at any time, and a change applies from
/// the client's next command.
/// </summary>
internal sealed class AclSession(RedisConnection connection)
{
    private readonly UserStore _users = connection.Server.Users;
    private UserSnapshot _snapshot = connection.Server.Users.Current;
    private bool _isExplicitlyAuthenticated; // False if the client was admitted because no password was required.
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

    /// <summary>
    /// Enters the state of a new connection: the default user if that needs no password, otherwise unauthenticated.
    /// </summary>
    public void Reset()
    {
        _isExplicitlyAuthenticated = false;
        Credentials = null;
        User = _snapshot.Find(User.DefaultName) is { IsPasswordless: true } defaultUser ? defaultUser : null;
    }

    /// <summary>Authenticates the client as a user.</summary>
    /// <param name="commandName">The command that carries the credentials, for the ACL log.</param>
    /// <exception cref="CommandException">The credentials are wrong, or there are too many clients.</exception>
    public void Authenticate(string userName, ReadOnlySpan<byte> password, string commandName)
    {
        if (_users.Authenticate(userName, password) is not { } user)
        {
            _users.Log.Add("auth", AclContext.TopLevel, commandName, userName, ClientInfo.Format(connection));
            connection.Ticket.OnLoginFailed();
            throw new CommandException("WRONGPASS invalid username-password pair or user is disabled.");
        }

        // A default user without a password accepts anything, but the secret must still identify the operator. Where a
        // client can tell the difference, any other password is a wrong guess.
        if (user is { Name: User.DefaultName, HasNoPassword: true })
        {
            if (_users.IsClusterSecret(password))
            {
                user = _users.Operator;
            }
            else if (user.IsRestricted || !connection.Ticket.IsAdmitted)
            {
                connection.Ticket.OnLoginFailed();
            }
        }

        connection.Admit(user);
        User = user;
        Credentials = connection.Relay is null ? null : (userName, password.ToArray());
        _isExplicitlyAuthenticated = true;
    }

    /// <summary>
    /// Treats the client as explicitly authenticated, so that it is not disconnected when it secures the default user.
    /// </summary>
    public void MarkAuthenticated() => _isExplicitlyAuthenticated = true;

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
            || connection.Subscriber is not { } subscriber
            || subscriber.AllSubscriptionsSatisfy(current.CanSubscribe);
    }

    /// <inheritdoc cref="IRedisCaller.Authorize"/>
    public void Authorize(Command command, Arguments request, string context, Transaction? txn = null)
    {
        if (_isUnrestricted)
        {
            return;
        }

        if (User is not { } user)
        {
            CommandException.ThrowIf(!command.Has(CommandFlags.NoAuth), "NOAUTH Authentication required.");
        }
        else if (user.Check(command, request, txn) is { } denial)
        {
            LogDenial(denial.ReasonName, context, Command.Truncate(denial.Subject), user.Name, txn);
            var prefix = context == AclContext.Lua ? "ERR ACL failure in script:" : "NOPERM";
            throw new CommandException($"{prefix} {denial.DescribeRedacted(user)}");
        }
    }

    private void LogDenial(string reason, string context, string subject, string userName, Transaction? txn)
    {
        if (txn is null)
        {
            _users.Log.Add(reason, context, subject, userName, ClientInfo.Format(connection));
            return;
        }

        txn.SideEffects ??= new PendingDenials(_users.Log, userName, ClientInfo.Format(connection));
        ((PendingDenials)txn.SideEffects).Add(reason, context, subject);
    }

    // Returns null if the user has been deleted, or now requires a password that the client has never presented.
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

        return _isExplicitlyAuthenticated || current.IsPasswordless ? current : null;
    }
}
