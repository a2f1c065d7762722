using KvStore.Node.Redis.Acl;
using KvStore.Node.Redis.Commands.Server;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Connection;

/// <summary>
/// Which user a client is. What that one may do can change at any time, and counts from the client's next command on.
/// </summary>
internal sealed class AclSession(RedisConnection connection)
{
    private readonly UserStore _users = connection.Listener.Users;
    private UserSnapshot _list = connection.Listener.Users.Current;
    private bool _isKnown; // Not only for want of a password.
    private bool _isUnlimited; // Most are, and pay for no more than a look at this.

    /// <summary>Null while the client has yet to show a password.</summary>
    public User? User
    {
        get;
        private set =>
            (field, _isUnlimited, connection.IsStranger) = (value, value is { IsRestricted: false }, value is null);
    }

    /// <summary>The login of the client who has a transaction decided; null when there is none.</summary>
    public static AclSession? Of(Transaction keys) => (keys.Caller as RedisConnection)?.Login;

    /// <summary>Begins as every client does: whoever needs no password is <see cref="User.DefaultName"/>.</summary>
    public void Begin()
    {
        _isKnown = false;
        User = _list.Find(User.DefaultName) is { IsPasswordless: true } open ? open : null;
    }

    /// <param name="command">By which the client shows it.</param>
    /// <exception cref="CommandException">It is no user's.</exception>
    public void Show(string name, ReadOnlySpan<byte> password, string command)
    {
        if (_users.Authenticate(name, password) is not { } user)
        {
            _users.Log.Add("auth", "toplevel", command, name, ConnectionCommands.Describe(connection));
            throw new CommandException("WRONGPASS invalid username-password pair or user is disabled.");
        }

        User = user;
        _isKnown = true;
    }

    /// <summary>
    /// The client is let in from now on, whatever it says of <see cref="User.DefaultName"/>: it may set users.
    /// </summary>
    public void Keep() => _isKnown = true;

    /// <summary>Looks whether the user has changed, or is gone.</summary>
    public void Refresh()
    {
        var list = _users.Known;
        if (list == _list)
        {
            return;
        }

        _list = list;
        if (User is null)
        {
            Begin(); // Perhaps it needs no password any more.
            return;
        }

        User = FindIn(list, User);
        if (User is null)
        {
            connection.End();
        }
    }

    /// <summary>
    /// Whether the user is still there, and may hear the channels that the client has subscribed to; any thread.
    /// </summary>
    public bool HasRights(UserSnapshot list) => User is not { } user
        || (FindIn(list, user) is { } newer
            && (!newer.IsRestricted
                || connection.Subscriber?.HearsOnly((name, isPattern) => newer.MayHear(name, isPattern)) != false));

    /// <summary>Looks whether the client may have a command.</summary>
    /// <param name="context">As <see cref="AclLog.Add"/> has it.</param>
    /// <exception cref="CommandException">It may not.</exception>
    public void Check(Command command, Arguments request, string context = "toplevel")
    {
        if (_isUnlimited)
        {
            return;
        }

        if (User is null)
        {
            CommandException.ThrowIf(!command.IsForStrangers, "NOAUTH Authentication required.");
        }
        else if (User.Check(command, request) is { } denial)
        {
            _users.Log.Add(
                denial.ReasonName, context, denial.Subject, User.Name, ConnectionCommands.Describe(connection));
            throw new CommandException(
                $"{(context == "lua" ? "ERR ACL failure in script:" : "NOPERM")} {denial.TextFor(User)}");
        }
    }

    // The user as it is now; null when it is gone, and for whoever has shown no password and now has to.
    private User? FindIn(UserSnapshot list, User user) => user == _users.Operator ? user
        : list.Find(user.Name) is { } newer && newer.Id == user.Id && (_isKnown || newer.IsPasswordless) ? newer
        : null;
}
