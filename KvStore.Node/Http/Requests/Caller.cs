using KvStore.Node.Configuration;
using KvStore.Node.Redis;
using KvStore.Node.Sharding;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// The authenticated sender of an HTTP request. HTTP clients are the same ACL users as Redis clients: they log in with
/// Basic authentication (RFC 7617), or with the default user's password as a bearer token. A request needs the
/// permissions of the equivalent Redis command.
/// </summary>
internal sealed class Caller(HttpContext context, UserStore users, bool isRouted = false)
{
    private User _user = users.Operator;
    private UserSnapshot? _snapshot; // The users as they were before the check; null for the cluster secret.

    /// <summary>Whether the caller lacks at least one permission.</summary>
    public bool IsRestricted => _user.IsRestricted;

    /// <summary>The name of the caller's user.</summary>
    public string UserName => _user.Name;

    /// <summary>
    /// Identifies the sender of a request. The caller is unrestricted if there is neither a password nor an ACL
    /// user, or if the request presents the cluster secret.
    /// </summary>
    /// <param name="isRouted">
    /// Whether the request is redirected by its keys, which is all that a shard that is no member does for a client.
    /// </param>
    /// <exception cref="ApiException">
    /// 401: credentials are required, and are missing or wrong. 403: none are required, and the client is on another
    /// machine. 421: none are required, and a foreign web page may have sent the request. 503: the node is catching up
    /// or has no room for another client, or its shard is no member.
    /// </exception>
    public static Caller Authenticate(HttpContext context, bool isRouted = false)
    {
        var users = context.RequestServices.GetRequiredService<UserStore>();
        var caller = new Caller(context, users, isRouted);
        caller.Identify();
        if (!HttpAdmission.TryAdmit(context, isOperator: caller._user == users.Operator))
        {
            caller.ReportGuess();
            throw HttpAdmission.CreateRefusal(context);
        }

        return caller;
    }

    /// <summary>Returns whether a request may administer a cluster that has no secret.</summary>
    /// <exception cref="ApiException">The credentials are refused, as by <see cref="Authenticate"/>.</exception>
    public static bool IsAdministrator(HttpContext context)
    {
        // A node without a leader must stay repairable. This password also authenticates peers.
        var users = context.RequestServices.GetRequiredService<UserStore>();
        if (!users.AdmitsClients
            && ParseCredentials(context) is (User.DefaultName, var password)
            && users.IsConfiguredPassword(password))
        {
            return true;
        }

        var caller = new Caller(context, users);
        caller.Identify();
        return !caller.IsRestricted;
    }

    /// <summary>Returns whether a request has the cluster secret, as a token or as a password.</summary>
    public static bool PresentsSecret(HttpContext context, UserStore users) =>
        ParseCredentials(context) is var (_, password) && users.IsClusterSecret(password);

    /// <summary>Counts a password that a node which admits only the operator does not know as a failed login.</summary>
    public static void ReportGuessWhileCatchingUp(HttpContext context, UserStore users)
    {
        if (!users.AdmitsClients
            && ParseCredentials(context) is var (name, password)
            && !users.IsKnownPassword(name, password))
        {
            context.OnGuessFailed();
        }
    }

    /// <summary>
    /// Authenticates the caller again if the users have changed. Call it after a wait, once the data has been read: a
    /// change of the users becomes visible no later than the data that it protects.
    /// </summary>
    /// <returns>Whether they have changed, in which case the request must be authorized again.</returns>
    /// <exception cref="ApiException">The credentials are refused, as by <see cref="Authenticate"/>.</exception>
    public bool Refresh()
    {
        if (_snapshot is null || ReferenceEquals(_snapshot, users.Current))
        {
            return false;
        }

        Identify();
        return true;
    }

    /// <summary>Fails the request unless the caller may run a Redis command. Denials go to <c>ACL LOG</c>.</summary>
    /// <exception cref="ApiException">403: the ACL denies the command.</exception>
    public void Authorize(string commandName, params ReadOnlySpan<ReadOnlyMemory<byte>> arguments)
    {
        if (CheckAcl(commandName, arguments) is { } denial)
        {
            throw Forbid(denial, denial.Describe(_user));
        }
    }

    /// <summary>Fails the request unless the caller may read a key that it has not named, and must not learn.</summary>
    /// <exception cref="ApiException">403: the ACL denies <c>GET</c> of the key.</exception>
    public void AuthorizeHiddenKey(ReadOnlyMemory<byte> key)
    {
        if (CheckAcl("get", key) is { } denial)
        {
            throw Forbid(denial, denial.DescribeRedacted(_user));
        }
    }

    /// <summary>Fails the request if the caller may not run <c>GET</c>, whatever the key.</summary>
    /// <exception cref="ApiException">403: the ACL denies the command.</exception>
    public void AuthorizeReading()
    {
        if (CheckAcl("get", ReadOnlyMemory<byte>.Empty) is { Reason: DenialReason.Command } denial)
        {
            throw Forbid(denial, denial.Describe(_user));
        }
    }

    /// <summary>Returns the name under which an idempotency key of this caller's user is stored.</summary>
    /// <remarks>The default user has no ID. A key has no spaces, so it cannot pass for that of another user.</remarks>
    public string QualifyIdempotencyKey(string key) => _user.Id.IsEmpty ? key : $"{_user.Id.ToBase64()} {key}";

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
            if (PresentsSecret(context, users))
            {
                return users.Operator;
            }

            ReportGuessWhileCatchingUp(context, users);
            throw new ApiException(RefuseWhileCatchingUp(context.Request, users));
        }

        var snapshot = users.Current;
        if ((header.Length == 0 || snapshot.AdmitsEveryone)
            && snapshot.Find(User.DefaultName) is { IsPasswordless: true } defaultUser)
        {
            return defaultUser;
        }

        if (ParseCredentials(context) is not var (name, password))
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
    private static (string Name, byte[] Password)? ParseCredentials(HttpContext context)
    {
        var header = context.Request.Headers.Authorization.ToString();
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

    private void Identify()
    {
        if (ClusterSecret.IsPresented(context))
        {
            return;
        }

        var router = context.RequestServices.GetService<ShardRouter>();
        var isRefused = !isRouted && router is { Membership: not ShardMembership.Member };
        _snapshot = users.Current;
        _user = AuthenticateUser(context, users);
        if (isRefused && !PresentsSecret(context, users))
        {
            ReportGuess();
            throw new ApiException(ApiProblem.Unavailable(router!.NonMemberMessage));
        }

        if (!_user.HasNoPassword || _user == users.Operator)
        {
            return;
        }

        if (!ProtectedMode.IsLocal(context) && users.IsProtected && !PresentsSecret(context, users))
        {
            ReportGuess();
            throw new ApiException(new ApiProblem(StatusCodes.Status403Forbidden, ProtectedMode.ClientRefusal));
        }

        if (!HostCheck.IsPassed(context, context.RequestServices.GetRequiredService<NodeOptions>().AllowedHosts))
        {
            ReportGuess();
            throw new ApiException(HostCheck.Refusal);
        }

        if (_user.DiffersFromOperator)
        {
            ReportGuess();
        }
    }

    // Called where the response shows that the caller is not the operator.
    private void ReportGuess()
    {
        if (ParseCredentials(context) is var (_, password) && users.MayBeGuess(_user, password))
        {
            context.OnGuessFailed();
        }
    }

    private ApiException Forbid(AclDenial denial, string description)
    {
        users.Log.Add(denial.ReasonName, AclContext.TopLevel, denial.Subject, _user.Name, DescribeClient(context));
        return new ApiException(new ApiProblem(
            StatusCodes.Status403Forbidden, $"{description}. Grant them with ACL SETUSER from a Redis client."));
    }

    // Returns why the ACL denies the command, or null if it is allowed.
    private AclDenial? CheckAcl(string commandName, params ReadOnlySpan<ReadOnlyMemory<byte>> arguments)
    {
        if (!_user.IsRestricted)
        {
            return null;
        }

        var name = Encoding.UTF8.GetBytes(commandName);
        return _user.Check(users.Commands.Find(name)!, Arguments.Create([name, .. arguments]));
    }
}
