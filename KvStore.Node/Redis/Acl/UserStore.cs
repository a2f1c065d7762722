using System.Collections.Frozen;
using System.Security.Cryptography;
using KvStore.Commands;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// The ACL users of both the Redis and the HTTP listener. Users are rows of the state machine, so they are replicated
/// and survive a failover. Until the default user is stored, it exists implicitly with all permissions. It always has
/// the password in <c>REDIS_PASSWORD</c>, if that is set.
/// </summary>
internal sealed class UserStore(
    NodeStore store, ClusterTime clock, NodeOptions options, CommandTable commands, NodeStatus node)
{
    // Every node holds all users in memory, where they take many times their stored size.
    private const int ClientMemoryPerStoredByte = 32;
    private const int UserOverheadBytes = 256;
    private const int RuleOverheadBytes = 64;
    private const int CharactersPerStep = 8;
    private const string AllPermissions = "on sanitize-payload ~* &* +@all";

    // Holds the number of users.
    private static readonly byte[] CountRowKey = [];
    private static readonly int UsersHash = KeySource.HashCollection(ElementRow.UsersId);

    private readonly Lock _lock = new();
    private readonly CatchUpTracker _catchUp = node.CatchUp;
    private volatile UserSnapshot? _snapshot;

    /// <summary>The commands that ACL rules refer to.</summary>
    public CommandTable Commands => commands;

    /// <summary>
    /// The unrestricted user of a client that presents the cluster secret. It is distinct from every stored user,
    /// including the one with the same name.
    /// </summary>
    public User Operator { get; } =
        Parse(User.DefaultName, new StoredUser { Rules = $"nopass {AllPermissions}" }, commands);

    /// <summary>The denials on this node.</summary>
    public AclLog Log { get; } = new(clock);

    /// <summary>The users that are visible on this node. Thread-safe, and cheap except right after a change.</summary>
    public UserSnapshot Current => _snapshot is { } snapshot && IsCurrent(snapshot) ? snapshot : Load();

    /// <summary>The most recently loaded users, which may be slightly stale. Reads storage only on first use.</summary>
    public UserSnapshot Cached => _snapshot ?? Current;

    /// <summary>
    /// Whether the node admits anyone but the operator. While it catches up its users may be out of date, so it does
    /// only if the cluster was open to everyone when the node last knew it. The node's data was then public, and a
    /// later change of the users reaches the node before the data that the change protects.
    /// </summary>
    public bool AdmitsClients => !_catchUp.IsCatchingUp || (_catchUp.HasBeenCurrent && Current.AdmitsEveryone);

    /// <summary>
    /// Whether a client on another machine must present a password that is checked. That ends when the operator secures
    /// the default user: a user that is left without a password is then meant to be public.
    /// </summary>
    public bool IsProtected => options.IsProtected && Current.Find(User.DefaultName) is { IsPasswordless: true };

    /// <summary>The message for a client that is refused because <see cref="AdmitsClients"/> is false.</summary>
    public string CatchingUpMessage =>
        $"{options.NodeId} has not caught up with a leader, so its users may be out of date. Try again in a moment, "
        + (options.ClusterSecret is null
            ? "or use another node."
            : "use another node, or log in with the cluster secret.");

    /// <summary>Deletes users.</summary>
    /// <returns>The number of users that existed.</returns>
    /// <exception cref="CommandException">One of the names is the default user's.</exception>
    public static int Delete(Transaction txn, string[] names)
    {
        CommandException.ThrowIf(names.Contains(User.DefaultName), "ERR The 'default' user cannot be removed");
        var rows = OpenRows(txn);
        var rowKeys = names.Distinct().Select(CreateRowKey).Where(key => rows.Find(key) is not null).ToList();
        if (rowKeys.Count > 0)
        {
            rowKeys.ForEach(key => rows.Delete(key));
            WriteCount(rows, ReadCount(rows) - rowKeys.Count);
        }

        return rowKeys.Count;
    }

    /// <summary>Returns whether no user has changed since the snapshot was loaded. Thread-safe.</summary>
    public bool IsCurrent(UserSnapshot snapshot) =>
        !store.State.Visible.MayHaveChanged(UsersHash, Volatile.Read(ref snapshot.ValidatedSequence));

    /// <summary>
    /// Returns the user that the credentials identify; null if they are wrong, or if the node does not admit them yet.
    /// </summary>
    public User? Authenticate(string name, ReadOnlySpan<byte> password)
    {
        // The secret comes first, because a user without a password would accept it too.
        if (IsClusterSecret(password))
        {
            return Operator;
        }

        return AdmitsClients && Current.Find(name) is { } user && user.AcceptsPassword(password) ? user : null;
    }

    /// <summary>
    /// Returns whether this node knows a user with that very password. Any other one that is refused while the node is
    /// catching up may be a guess at the cluster secret.
    /// </summary>
    public bool IsKnownPassword(string name, ReadOnlySpan<byte> password) =>
        Current.Find(name) is { HasNoPassword: false } user && user.AcceptsPassword(password);

    /// <summary>
    /// Returns whether a password has passed only because its user has none. It is then a failed guess at the cluster
    /// secret wherever the client can tell that it is not the operator.
    /// </summary>
    public bool MayBeGuess(User user, ReadOnlySpan<byte> password) =>
        options.ClusterSecret is not null && user != Operator && user.HasNoPassword && !password.IsEmpty;

    /// <summary>Returns whether this is the password in the node's settings, whatever the users are.</summary>
    public bool IsConfiguredPassword(ReadOnlySpan<byte> password) => options.RedisPassword is { } configured
        && CryptographicOperations.FixedTimeEquals(password, Encoding.UTF8.GetBytes(configured));

    /// <summary>Returns whether the cluster has a secret, and this is it.</summary>
    public bool IsClusterSecret(ReadOnlySpan<byte> password) => options.ClusterSecret is { } secret
        && CryptographicOperations.FixedTimeEquals(password, Encoding.UTF8.GetBytes(secret));

    /// <summary>Applies rules to a user, and creates the user if necessary.</summary>
    /// <exception cref="CommandException">The name or a rule is invalid, or a limit is exceeded.</exception>
    public void Put(Transaction txn, string name, IReadOnlyList<string> rules)
    {
        CommandException.ThrowIf(
            name.AsSpan().ContainsAny(' ', '\0'), "ERR Usernames can't contain spaces or null characters");

        // Decoding has replaced every invalid UTF-8 sequence with U+FFFD.
        CommandException.ThrowIf(
            rules.Prepend(name).Any(static text => text.Contains('\uFFFD')),
            "ERR User names and rules must be valid UTF-8. To set a binary password, give its SHA-256 as #<hex>.");
        CommandException.ThrowIf(name.Length == 0, "ERR a user name must not be empty");
        var rowKey = CreateRowKey(name);
        CommandException.ThrowIfOverLimit("ERR the user name is too long", rowKey.Length, Limits.MaxNameBytes);

        var rows = OpenRows(txn);
        var row = rows.Find(rowKey)?.Value;
        var requestedLength = rules.Sum(static rule => (long)rule.Length);
        ThrowIfTooLarge(requestedLength + ((long)rules.Count * RuleOverheadBytes));
        txn.Budget.Steps += (requestedLength + (row?.Length ?? 0)) / CharactersPerStep;

        var user = row is null ? CreateUser(txn, name) : Parse(name, row.Value.Span);
        foreach (var rule in User.MergeSelectorRules(rules))
        {
            if (user.Apply(rule, commands, txn) is { } error)
            {
                throw new CommandException($"ERR Error in ACL SETUSER modifier '{Command.Truncate(rule)}': {error}");
            }
        }

        CommandException.ThrowIf(
            user.IsEnabled && LacksConfiguredPassword(user),
            "ERR REDIS_PASSWORD sets the default user's password, which ACL SETUSER cannot remove. Change that setting "
            + "and restart the nodes. You can add further passwords, or disable the user with 'off'.");

        var newRow = new StoredUser { Id = user.Id, Rules = user.ToString() }.ToByteArray();
        if (newRow.Length - (row?.Length ?? 0) is > 0 and var growthBytes)
        {
            var totalBytes = rows.Scan(KeyRange.All).Sum(static other => GetSize(other.Key, other.Value));
            ThrowIfTooLarge(totalBytes + (row is null ? GetSize(rowKey, newRow) : growthBytes));
        }

        rows.Put(rowKey, newRow);
        WriteCount(rows, ReadCount(rows) + (row is null ? 1 : 0));
    }

    private static long GetSize(ReadOnlyMemory<byte> rowKey, ReadOnlyMemory<byte> row) =>
        UserOverheadBytes + rowKey.Length + row.Length;

    private static OrderedRows OpenRows(Transaction txn) => txn.OpenReservedRows(ElementRow.UsersId);

    private static long ReadCount(OrderedRows rows) =>
        rows.Find(CountRowKey) is { } row ? Arguments.ParseInteger(row.Value.Span) : 0;

    private static void WriteCount(OrderedRows rows, long count) =>
        rows.Put(CountRowKey, Encoding.ASCII.GetBytes($"{count}"));

    private static byte[] CreateRowKey(string name) => Encoding.UTF8.GetBytes(name);

    // Errors are ignored, because a stored rule may name a command that only another release knows.
    private static User Parse(string name, StoredUser stored, CommandTable commands)
    {
        var user = new User(name, stored.Id);
        foreach (var rule in User.MergeSelectorRules(stored.Rules.Split(' ')))
        {
            user.Apply(rule, commands);
        }

        return user;
    }

    private void ThrowIfTooLarge(long bytes)
    {
        var maxBytes = options.Connections.ClientMemoryBytes / ClientMemoryPerStoredByte;
        if (bytes > maxBytes)
        {
            var error = CommandException.DescribeLimit("ERR the users and their rules are too large", bytes, maxBytes);
            throw new CommandException($"{error}, which grows with {MemoryBudget.Setting}");
        }
    }

    // The row may be from before the password was set or changed, or from the backup of another cluster. The passwords
    // of such a row must not stay valid.
    private User Parse(string name, ReadOnlySpan<byte> row)
    {
        var user = Parse(name, StoredUser.Parser.ParseFrom(row), commands);
        if (LacksConfiguredPassword(user))
        {
            user.Apply("resetpass", commands);
            user.Apply($">{options.RedisPassword}", commands);
        }

        return user;
    }

    private bool LacksConfiguredPassword(User user) =>
        user.Name == User.DefaultName && options.RedisPassword is { } password && !user.HasPassword(password);

    private User CreateUser(Transaction txn, string name) =>
        name == User.DefaultName ? CreateDefaultUser() : new User(name, txn.CreateCollectionId());

    private User CreateDefaultUser()
    {
        var user = Parse(User.DefaultName, new StoredUser { Rules = AllPermissions }, commands);
        user.Apply(options.RedisPassword is { } password ? $">{password}" : "nopass", commands);
        return user;
    }

    private UserSnapshot Load()
    {
        lock (_lock)
        {
            while (true)
            {
                var previous = _snapshot;
                if (previous is not null && IsCurrent(previous))
                {
                    return previous; // Another thread loaded the users while this one waited for the lock.
                }

                try
                {
                    var snapshot = Refresh(previous);
                    _snapshot = snapshot;
                    return snapshot;
                }
                catch (ExecutionInterruptedException)
                {
                    // The users changed while they were being read from disk, or a snapshot was installed.
                }
            }
        }
    }

    private UserSnapshot Refresh(UserSnapshot? previous)
    {
        var txn = new Transaction(store.State.Visible);
        txn.Begin(clock.NowMs);
        Row[] rows = [.. OpenRows(txn).Scan(KeyRange.All)];
        if (previous is not null && previous.HasRows(rows))
        {
            // The change was to an unrelated key that shares the users' stripe in the change tracker.
            Volatile.Write(ref previous.ValidatedSequence, txn.StartSequence);
            return previous;
        }

        var users = ParseUsers(rows, previous);
        var admitsEveryone = users.Count == 0 && options.RedisPassword is null;
        users.TryAdd(User.DefaultName, CreateDefaultUser());
        return new UserSnapshot(users.ToFrozenDictionary(), admitsEveryone, rows)
        {
            ValidatedSequence = txn.StartSequence,
        };
    }

    // Only the users that have changed are parsed again, because any thread may have to wait for this.
    private Dictionary<string, User> ParseUsers(Row[] rows, UserSnapshot? previous)
    {
        var previousRows = previous?.Rows.ToDictionary(row => Encoding.UTF8.GetString(row.Key.Span), row => row.Value);
        var users = new Dictionary<string, User>(rows.Length);
        foreach (var row in rows.Where(row => !row.Key.Span.SequenceEqual(CountRowKey)))
        {
            var name = Encoding.UTF8.GetString(row.Key.Span);
            var isUnchanged =
                previousRows?.TryGetValue(name, out var stored) == true && stored.Span.SequenceEqual(row.Value.Span);
            users.Add(name, isUnchanged ? previous!.ByName[name] : Parse(name, row.Value.Span));
        }

        return users;
    }
}
