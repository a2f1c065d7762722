using System.Net.Http.Headers;
using KvStore.Node.Redis.Acl;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;

namespace KvStore.Node.Http;

/// <summary>
/// Who calls, and what that one may do: the users are those of Redis clients, and a call needs the rights of the
/// command that does the same. A password comes as HTTP has it (RFC 7617). While nobody has set a user, everybody may
/// do everything.
/// </summary>
internal sealed class Caller
{
    private readonly HttpContext _context;
    private readonly UserStore _users;
    private readonly User? _user; // Null for whoever may do everything.

    private Caller(HttpContext context)
    {
        _context = context;
        _users = context.RequestServices.GetRequiredService<UserStore>();
        if (_users.Current.HasStoredUsers && !ClusterSecret.IsPresented(context))
        {
            var user = Authenticate();
            _user = user.IsRestricted ? user : null;
        }
    }

    /// <exception cref="ApiException">It is nobody whom the cluster knows.</exception>
    public static Caller Authenticate(HttpContext context) => new(context);

    /// <summary>Whether there is anything that the caller may not do.</summary>
    public bool IsRestricted => _user is not null;

    /// <summary>Ends a call that its caller may not make.</summary>
    /// <param name="command">What does the same for Redis clients.</param>
    /// <exception cref="ApiException">The caller may not.</exception>
    public void Authorize(string command, params ReadOnlySpan<ReadOnlyMemory<byte>> arguments)
    {
        if (Deny(command, arguments) is { } denial)
        {
            _users.Log.Add(denial.ReasonName, "toplevel", denial.Subject, _user!.Name, Describe());
            throw new ApiException(new ApiProblem(
                StatusCodes.Status403Forbidden,
                $"{denial.Describe(_user)}. ACL SETUSER gives it more, from any Redis client."));
        }
    }

    /// <summary>Whether the caller may see what a key holds.</summary>
    public bool CanRead(ReadOnlyMemory<byte> key) => Deny("get", key) is null;

    private AclDenial? Deny(string command, params ReadOnlySpan<ReadOnlyMemory<byte>> arguments)
    {
        if (_user is null)
        {
            return null;
        }

        var name = Encoding.UTF8.GetBytes(command);
        return _user.Check(Command.Find(name)!, Arguments.Create([name, .. arguments]));
    }

    private User Authenticate()
    {
        var header = _context.Request.Headers.Authorization.ToString();
        if (header.Length == 0 && _users.Current.Find(User.DefaultName) is { IsPasswordless: true } open)
        {
            return open;
        }

        var isBasic = AuthenticationHeaderValue.TryParse(header, out var sent)
            && sent is { Scheme: "Basic", Parameter: not null };
        var shown = new byte[header.Length];
        var length = 0;
        var words = isBasic && Convert.TryFromBase64String(sent!.Parameter!, shown, out length)
            ? Encoding.UTF8.GetString(shown, 0, length).Split(':', 2) : [];
        if (words is [var name, var password])
        {
            if (_users.Authenticate(name, Encoding.UTF8.GetBytes(password)) is { } user)
            {
                return user;
            }

            _users.Log.Add("auth", "toplevel", "http", name, Describe());
        }

        throw new ApiException(new ApiProblem(
            StatusCodes.Status401Unauthorized,
            words.Length == 2 ? "No user has this name and this password, or the user is off: ask who runs the cluster."
                : "This cluster has users: send a name and a password, as curl --user NAME:PASSWORD does. Where it follows to another node, "
                    + "it needs --location-trusted too.")
        {
            Challenge = "Basic realm=\"KvStore\", charset=\"UTF-8\"",
        });
    }

    private string Describe() =>
        $"addr={_context.Connection.RemoteIpAddress}:{_context.Connection.RemotePort} cmd=http";
}
