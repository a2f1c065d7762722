using KvStore.Commands;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The pub/sub commands. Messages are relayed between the nodes directly, and never enter the log.</summary>
internal static class PubSubCommands
{
    private const CommandFlags Common = CommandFlags.PubSub | Loading | Stale;
    private const CommandFlags Subscription = Common | NoScript | AllowedWhileSubscribed | Sentinel;
    private const string NameTooLong = "ERR the channel name is too long";

    public static Command[] All { get; } =
    [
        DeclareSubscribe("subscribe", ChannelKind.Plain),
        DeclareSubscribe("psubscribe", ChannelKind.Pattern),
        DeclareSubscribe("ssubscribe", ChannelKind.Sharded),
        DeclareUnsubscribe("unsubscribe", ChannelKind.Plain),
        DeclareUnsubscribe("punsubscribe", ChannelKind.Pattern),
        DeclareUnsubscribe("sunsubscribe", ChannelKind.Sharded),
        DeclarePublish("publish", PublicationKind.Plain),
        DeclarePublish("spublish", PublicationKind.Sharded),
        new AsyncCommand("pubsub", arity: -2, Common, AclCategories.None,
        [
            new("channels", arity: -2, AclCategories.PubSub, "CHANNELS [<pattern>]", ListChannels(ChannelKind.Plain))
            {
                MaxArity = 3,
            },
            new("numpat", arity: 2, AclCategories.PubSub, "NUMPAT", CountPatternsAsync),
            new("numsub", arity: -2, AclCategories.PubSub, "NUMSUB [<channel> ...]", CountSubscribersAsync),
            new("shardchannels", arity: -2, AclCategories.PubSub, "SHARDCHANNELS [<pattern>]",
                ListChannels(ChannelKind.Sharded))
            {
                MaxArity = 3,
            },
            new("shardnumsub", arity: -2, AclCategories.PubSub, "SHARDNUMSUB [<channel> ...]", CountSubscribersAsync),
        ]),
    ];

    // An AsyncCommand waits for all earlier replies, so no message can overtake the confirmation of its subscription.
    private static AsyncCommand DeclareSubscribe(string name, ChannelKind kind) =>
        new(name, arity: -2, Subscription, AclCategories.PubSub, (client, request) => Subscribe(client, request, kind))
        {
            Channels = kind == ChannelKind.Pattern ? ChannelArguments.Patterns : ChannelArguments.All,
        };

    private static AsyncCommand DeclareUnsubscribe(string name, ChannelKind kind) =>
        new(name, arity: -1, Subscription, AclCategories.PubSub,
            (client, request) => Unsubscribe(client, request, kind));

    private static DataCommand DeclarePublish(string name, PublicationKind kind) =>
        new(name, arity: 3, Common | Fast, AclCategories.PubSub, KeySpec.None, (_, request) => Publish(request, kind))
        {
            Channels = ChannelArguments.First,
        };

    // A handler may run more than once, so it only attaches the message to its reply. The reply queue publishes it.
    private static Reply Publish(Arguments request, PublicationKind kind)
    {
        CommandException.ThrowIfOverLimit(NameTooLong, request[1].Length, Limits.MaxNameBytes);
        var body = request.OwnsMemory ? request[2] : request[2].ToArray();
        var publication = new Publication(kind, request[1].ToArray(), body);
        return new Reply(ReplyKind.ReceiverCount) { Publications = [publication] };
    }

    private static Reply Subscribe(RedisConnection connection, Arguments request, ChannelKind kind)
    {
        CommandException.ThrowIfOverLimit(NameTooLong, request.Rest.Max(name => name.Length), Limits.MaxNameBytes);
        if (kind == ChannelKind.Pattern)
        {
            connection.Server.PubSub.CheckPatternLimit(request.Rest);
        }

        var subscriber = connection.GetOrCreateSubscriber();
        var confirmations = new List<Reply>();
        foreach (var name in CopyNames(request).TakeWhile(_ => !connection.Account.IsEvicted))
        {
            connection.Server.PubSub.Subscribe(kind, name, subscriber);
            confirmations.Add(CreateConfirmation(connection, request, kind, name.Memory));
        }

        return new Reply(ReplyKind.Sequence, Items: [.. confirmations]);
    }

    private static Reply Unsubscribe(RedisConnection connection, Arguments request, ChannelKind kind)
    {
        var subscriber = connection.Subscriber;
        var names = request.Count > 1 ? CopyNames(request) : subscriber?.GetNames(kind).ToList() ?? [];
        var confirmations = new List<Reply>();
        foreach (var name in names)
        {
            if (subscriber is not null)
            {
                connection.Server.PubSub.Unsubscribe(kind, name, subscriber);
            }

            confirmations.Add(CreateConfirmation(connection, request, kind, name.Memory));
        }

        connection.Output.WriteMessages(); // Messages that have already arrived must precede the confirmations.
        return names.Count > 0
            ? new Reply(ReplyKind.Sequence, Items: [.. confirmations])
            : CreateConfirmation(connection, request, kind, Reply.Null);
    }

    private static List<ByteString> CopyNames(Arguments request) =>
        [.. request.Rest.Select(name => ByteString.CopyFrom(name.Span))];

    private static Reply CreateConfirmation(RedisConnection connection, Arguments request, ChannelKind kind, Reply name)
    {
        // Redis counts channels and patterns together, and shard channels separately.
        var count = kind == ChannelKind.Sharded
            ? connection.CountSubscriptions(ChannelKind.Sharded)
            : connection.CountSubscriptions(ChannelKind.Plain) + connection.CountSubscriptions(ChannelKind.Pattern);
        return Reply.Push(request.GetString(0).ToLowerInvariant(), name, count);
    }

    private static AsyncHandler ListChannels(ChannelKind kind) => async (connection, request) =>
    {
        var names = await CollectNamesAsync(connection, kind);
        var budget = new MatchBudget(4 * MatchBudget.BaseOperations);
        var matches = names
            .Where(name => request.Count == 2 || Glob.IsMatch(request[2].Span, name.Span, budget))
            .Select(name => (Reply)name.Memory)
            .ToArray();
        budget.ThrowIfExhausted();
        return matches;
    };

    private static async Task<Reply> CountPatternsAsync(RedisConnection connection, Arguments request) =>
        (await CollectNamesAsync(connection, ChannelKind.Pattern)).Count;

    private static async Task<HashSet<ByteString>> CollectNamesAsync(RedisConnection connection, ChannelKind kind)
    {
        var names = await connection.CollectAsync(NodeReports.Subscriptions, kind);
        var all = names.SelectMany(node => node, (_, name) => UnsafeByteOperations.UnsafeWrap(name));
        return new HashSet<ByteString>(all, KeyComparer.Instance);
    }

    private static async Task<Reply> CountSubscribersAsync(RedisConnection connection, Arguments request)
    {
        var counts = await connection.Server.PubSub.CountSubscribersAsync(request);
        return request.Rest.Skip(1).SelectMany((channel, i) => new Reply[] { channel, counts[i] }).ToArray();
    }
}
