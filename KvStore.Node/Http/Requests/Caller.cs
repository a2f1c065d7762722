using KvStore.Node.Configuration;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// The authenticated sender of an HTTP request. HTTP clients are the same ACL users as Redis clients: they log in with
/// Basic authentication (RFC 7617), or with the default user's password as a bearer token. A request needs the
/// permissions of the equivalent Redis command.
/// </summary>
internal sealed class Caller(HttpContext context, UserStore users, User user)
{
    /// <summary>Whether the caller lacks at least one permission.</summary>
    public bool IsRestricted => user.IsRestricted;

    /// <summary>The name of the caller's user.</summary>
    public string UserName => user.Name;

    /// <summary>
    /// Identifies the sender of a request. The caller is unrestricted if there is neither a password nor an ACL
    /// user, or if the request presents the cluster secret.
    /// </summary>
    /// <exception cref="ApiException">
    /// 401: credentials are required, and are missing or wrong. 421: none are required, and a foreign web page may have
    /// sent the request. 503: the node is catching up, or has no room for another client.
    /// </exception>
    public static Caller Authenticate(HttpContext context)
    {
        var caller = Identify(context);
        HttpAdmission.Admit(context);
        return caller;
    }

    /// <summary>Checks the credentials like <see cref="Authenticate"/>, regardless of the limit on clients.</summary>
    /// <exception cref="ApiException">401: credentials are required, and are missing or wrong.</exception>
    public static Caller Identify(HttpContext context)
    {
        var users = context.RequestServices.GetRequiredService<UserStore>();
        if (ClusterSecret.IsPresented(context))
        {
            return new Caller(context, users, users.Operator);
        }

        var user = AuthenticateUser(context, users);
        var hosts = context.RequestServices.GetRequiredService<NodeOptions>().AllowedHosts;
        return user.HasNoPassword && user != users.Operator && !HostCheck.IsPassed(context, hosts)
            ? throw new ApiException(HostCheck.Refusal)
            : new Caller(context, users, user);
    }

    /// <summary>Fails the request unless the caller may run a Redis command. Denials go to <c>ACL LOG</c>.</summary>
    /// <exception cref="ApiException">403: the ACL denies the command.</exception>
    public void Authorize(string commandName, params ReadOnlySpan<ReadOnlyMemory<byte>> arguments)
    {
        if (CheckAcl(commandName, arguments) is { } denial)
        {
            throw Forbid(denial, denial.Describe(user));
        }
    }

    /// <summary>Fails the request unless the caller may read a key that it has not named, and must not learn.</summary>
    /// <exception cref="ApiException">403: the ACL denies <c>GET</c> of the key.</exception>
    public void AuthorizeHiddenKey(ReadOnlyMemory<byte> key)
    {
        if (CheckAcl("get", key) is { } denial)
        {
            throw Forbid(denial, denial.DescribeRedacted(user));
        }
    }

    /// <summary>Fails the request if the caller may not run <c>GET</c>, whatever the key.</summary>
    /// <exception cref="ApiException">403: the ACL denies the command.</exception>
    public void AuthorizeReading()
    {
        if (CheckAcl("get", ReadOnlyMemory<byte>.Empty) is { Reason: DenialReason.Command } denial)
        {
            throw Forbid(denial, denial.Describe(user));
        }
    }

    /// <summary>Returns the name under which an idempotency key of this caller's user is stored.</summary>
    /// <remarks>The default user has no ID. A key has no spaces, so it cannot pass for that of another user.</remarks>
    public string QualifyIdempotencyKey(string key) => user.Id.IsEmpty ? key : $"{user.Id.ToBase64()} {key}";

    /// <summary>
    /// Returns the database that the parameter <c>db</c> names, or 0 by default. Any other database needs the
    /// permission for <c>SELECT</c>, as it does for a Redis client.
    /// </summary>
    /// <exception cref="ApiException">422: there is no such database. 403: the ACL denies <c>SELECT</c>.</exception>
    public int SelectDatabase()
    {
        var request = context.Request;
        if (!request.QueryString.HasValue || (string?)request.Query["db"] is not { } text)
        {
            return 0;
        }

        var database = (int)RequestParameter.ParseInteger("db", text, max: DatabaseCatalog.DatabaseCount - 1);
        if (database != 0)
        {
            Authorize("select", Encoding.UTF8.GetBytes(text));
        }

        return database;
    }

    /// <summary>Returns whether the caller may read a key. Used to filter listings, so nothing is logged.</summary>
    public bool CanRead(ReadOnlyMemory<byte> key) => CheckAcl("get", key) is null;

    private static User AuthenticateUser(HttpContext context, UserStore users)
    {
        var header = context.Request.Headers.Authorization.ToString();
        if (!users.AdmitsClients)
        {
            if (ParseCredentials(header) is var (anyName, secret))
            {
                if (users.Authenticate(anyName, secret) is { } admin)
                {
                    return admin;
                }

                if (!users.IsKnownPassword(anyName, secret))
                {
                    context.GetTicket().OnLoginFailed();
                }
            }

            throw new ApiException(RefuseWhileCatchingUp(context.Request, users));
        }

        var snapshot = users.Current;
        if ((header.Length == 0 || snapshot.AdmitsEveryone)
            && snapshot.Find(User.DefaultName) is { IsPasswordless: true } defaultUser)
        {
            return defaultUser;
        }

        if (ParseCredentials(header) is not var (name, password))
        {
            throw Unauthorized(
                "This cluster requires a user name and password. Send them with Basic authentication (curl --user "
                + "default:PASSWORD), or send the default user's password as 'Authorization: Bearer PASSWORD'. "
                + "HttpClient ignores credentials in a URL, and curl needs --location-trusted to follow redirects.");
        }

        // If any token passed for a restricted user, its permissions would show which token is the cluster secret,
        // without a failed login.
        var isToken = header.StartsWith("Bearer", StringComparison.OrdinalIgnoreCase);
        if (users.Authenticate(name, password) is { } user && !(isToken && user.HasNoPassword && user.IsRestricted))
        {
            return user;
        }

        users.Log.Add("auth", AclContext.TopLevel, "http", name, DescribeClient(context));
        throw Unauthorized(
            "The user name or password is wrong, or the user is disabled. Check the credentials with the operator.");
    }

    // Parses "Basic base64(name:password)" or "Bearer password". As in a Redis URL, an empty name is the default user.
    private static (string Name, byte[] Password)? ParseCredentials(string header)
    {
        if (header.Split(' ', 2, StringSplitOptions.TrimEntries) is not [var scheme, var parameter])
        {
            return null;
        }

        if (scheme.Equals("Bearer", StringComparison.OrdinalIgnoreCase))
        {
            return (User.DefaultName, Encoding.Latin1.GetBytes(parameter)); // Kestrel decodes headers as Latin-1.
        }

        var decoded = new byte[parameter.Length];
        if (!scheme.Equals("Basic", StringComparison.OrdinalIgnoreCase)
            || !Convert.TryFromBase64String(parameter, decoded, out var length))
        {
            return null;
        }

        return decoded.AsSpan(0, length).IndexOf((byte)':') switch
        {
            < 0 => null,
            0 => (User.DefaultName, decoded[1..length]),
            var colon => (Encoding.UTF8.GetString(decoded, 0, colon), decoded[(colon + 1)..length]),
        };
    }

    // The header makes a proxy repeat the request, and a new leader catches up with its first commit.
    private static ApiProblem RefuseWhileCatchingUp(HttpRequest request, UserStore users)
    {
        var message = users.CatchingUpMessage;
        var problem =
            HttpMethods.IsGet(request.Method) ? ApiProblem.Unavailable(message) : ApiProblem.WriteRejected(message);
        return problem.AsNotLeader();
    }

    private static ApiException Unauthorized(string detail) =>
        new(new ApiProblem(StatusCodes.Status401Unauthorized, detail)
        {
            Challenge = "Basic realm=\"KvStore\", charset=\"UTF-8\"",
        });

    // Describes the client for ACL LOG, in the format of CLIENT LIST.
    private static string DescribeClient(HttpContext context) =>
        $"addr={context.Connection.RemoteIpAddress}:{context.Connection.RemotePort} cmd=http";

    private ApiException Forbid(AclDenial denial, string description)
    {
        users.Log.Add(denial.ReasonName, AclContext.TopLevel, denial.Subject, user.Name, DescribeClient(context));
        return new ApiException(new ApiProblem(
            StatusCodes.Status403Forbidden, $"{description}. Grant them with ACL SETUSER from a Redis client."));
    }

    // Returns why the ACL denies the command, or null if it is allowed.
    private AclDenial? CheckAcl(string commandName, params ReadOnlySpan<ReadOnlyMemory<byte>> arguments)
    {
        if (!user.IsRestricted)
        {
            return null;
        }

        var name = Encoding.UTF8.GetBytes(commandName);
        return user.Check(users.Commands.Find(name)!, Arguments.Create([name, .. arguments]));
    }
}
