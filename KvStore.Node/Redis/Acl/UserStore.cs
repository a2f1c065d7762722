using System.Collections.Frozen;
using System.Security.Cryptography;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Acl;

/// <summary>
/// The users of both listeners, as this node shows them. They stand among the rows of the state, so every node has
/// them, also after a failover. As long as there are none, there is <see cref="User.DefaultName"/> alone, who may do
/// everything.
/// </summary>
internal sealed class UserStore(ReplicationLoop loop, NodeOptions options)
{
    private const int Max = 1_000;
    private const int NameLengthMax = 256;
    private const int RulesLengthMax = 16 << 10;
    private const string Everything = "on sanitize-payload ~* &* +@all";

    // It is written with each change of the others.
    private static readonly byte[] CountRow = RowOf("");
    private static readonly int Hash = KeyChangeTracker.HashKey(CountRow);

    private readonly Lock _gate = new();
    private volatile UserSnapshot? _known;

    /// <summary>Who has the cluster's secret. None of the others is this one, whatever they are named.</summary>
    public User Operator { get; } = Parse(User.DefaultName, new StoredUser { Rules = $"nopass {Everything}" });

    /// <summary>Whom this node has refused something.</summary>
    public AclLog Log { get; } = new(loop);

    /// <summary>All that there are; any thread. It costs next to nothing, but for the first look at a change.</summary>
    public UserSnapshot Current => _known is { } known && AreUnchanged(known) ? known : Read();

    /// <summary>The same as of a moment ago, without a look at the disk.</summary>
    public UserSnapshot Known => _known ?? Current;

    /// <summary>Whether they are as they were; any thread.</summary>
    public bool AreUnchanged(UserSnapshot list) => loop.Visible.Changes.IsUnchanged(Hash, ref list.Since);

    /// <summary>The user with a name and a password; null when there is none.</summary>
    public User? Authenticate(string name, ReadOnlySpan<byte> password) =>
        Current.Find(name) is { } user && user.IsShown(password) ? user
        : options.ClusterSecret is { } secret
                && CryptographicOperations.FixedTimeEquals(password, Encoding.UTF8.GetBytes(secret))
            ? Operator
        : null;

    /// <summary>Changes a user, or makes one.</summary>
    /// <exception cref="CommandException">A rule is none, or they are too many.</exception>
    public void Put(Transaction keys, string name, IEnumerable<string> rules)
    {
        CommandException.ThrowIf(
            name.AsSpan().ContainsAny(' ', '\0'), "ERR Usernames can't contain spaces or null characters");
        CommandException.ThrowIf(
            // In place of each byte that is none of a letter.
            rules.Prepend(name).Any(static text => text.Contains('\uFFFD')),
            "ERR Names and rules of users are text in UTF-8. Of a password that is none, give the SHA-256 in hexadecimal behind a #.");
        CommandException.ThrowIf(
            name.Length is 0 or > NameLengthMax, $"ERR a user's name has 1 to {NameLengthMax} letters");
        keys.RequireFormat(format: 1); // An older node would let everybody in.
        var stored = keys.Read(RowOf(name)).Value;
        var user = stored is { } row ? Parse(name, StoredUser.Parser.ParseFrom(row.Span))
            : name == User.DefaultName ? MakeDefault()
            : new User(name, keys.CreateCollectionId());
        foreach (var rule in User.Join(rules))
        {
            var fault = user.Apply(rule);
            CommandException.ThrowIf(fault is not null, $"ERR Error in ACL SETUSER modifier '{rule}': {fault}");
        }

        var count = Count(keys) + (stored is null ? 1 : 0);
        var text = $"{user}";
        CommandException.ThrowIf(
            count > Max || text.Length > RulesLengthMax,
            $"ERR there can be {Max} users, each with {RulesLengthMax} letters of rules");
        keys.PutRow(RowOf(name), new StoredUser { Id = user.Id, Rules = text }.ToByteArray(), DataType.String);
        PutCount(keys, count);
    }

    /// <returns>How many were there.</returns>
    public static int Delete(Transaction keys, string[] names)
    {
        CommandException.ThrowIf(names.Contains(User.DefaultName), "ERR The 'default' user cannot be removed");
        var rows = names.Distinct().Select(RowOf).Where(row => keys.Read(row).Value is not null).ToList();
        if (rows.Count > 0)
        {
            rows.ForEach(row => keys.DeleteRow(row));
            PutCount(keys, Count(keys) - rows.Count);
        }

        return rows.Count;
    }

    private static long Count(Transaction keys) =>
        keys.Read(CountRow).Value is { } text ? Arguments.ParseInteger(text.Span) : 0;

    private static void PutCount(Transaction keys, long count) =>
        keys.PutRow(CountRow, Encoding.ASCII.GetBytes($"{count}"), DataType.String);

    // A rule for what only another version knows says nothing here.
    private static User Parse(string name, StoredUser stored)
    {
        var user = new User(name, stored.Id);
        foreach (var rule in User.Join(stored.Rules.Split(' ')))
        {
            user.Apply(rule);
        }

        return user;
    }

    private static byte[] RowOf(string name) => ElementRow.CreateKey(ElementRow.UsersId, Encoding.UTF8.GetBytes(name));

    private User MakeDefault()
    {
        var user = Parse(User.DefaultName, new StoredUser { Rules = Everything });
        user.Apply(options.RedisPassword is { } password ? $">{password}" : "nopass");
        return user;
    }

    private UserSnapshot Read()
    {
        lock (_gate)
        {
            if (_known is { } known && AreUnchanged(known))
            {
                return known; // Another thread has read them meanwhile.
            }

            var keys = new Transaction(loop.Visible);
            keys.Begin(loop.ClusterTimeMs);
            var count = keys.Read(CountRow);
            var changedAt = count.Value is null ? default : count.Position;
            if (_known is { } same && same.ChangedAt == changedAt)
            {
                // Only some other key has changed that counts as one with theirs.
                Volatile.Write(ref same.Since, keys.StartSequence);
                return same;
            }

            var users = keys.Scan(CountRow, ElementRow.GetRange(ElementRow.UsersId))
                .Select(static row => (Name: Encoding.UTF8.GetString(ElementRow.GetElement(row.Key).Span), row.Value))
                .Where(static row => row.Name.Length > 0)
                .ToDictionary(
                    static row => row.Name, static row => Parse(row.Name, StoredUser.Parser.ParseFrom(row.Value.Span)));
            var areSet = users.Count > 0;
            users.TryAdd(User.DefaultName, MakeDefault());
            return _known =
                new UserSnapshot(users.ToFrozenDictionary(), areSet, changedAt) { Since = keys.StartSequence };
        }
    }
}

/// <summary>The users as they were for some time.</summary>
/// <param name="HasStoredUsers">Whether anybody has set one.</param>
/// <param name="ChangedAt">The write that changed them last.</param>
internal sealed record UserSnapshot(FrozenDictionary<string, User> ByName, bool HasStoredUsers, LogPosition ChangedAt)
{
    /// <summary>They are so from this moment on; see <see cref="KeyChangeTracker"/>.</summary>
    public long Since;

    public User? Find(string name) => ByName.GetValueOrDefault(name);
}
