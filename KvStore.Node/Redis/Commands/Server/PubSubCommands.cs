using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Node.Redis.PubSub;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis.Commands.Server;

/// <summary>The commands on channels, which bring messages from one client to others. No log holds them.</summary>
internal static class PubSubCommands
{
    private const int ChannelsMax = 200_000;
    private const int PatternsMax = 1_000; // Each is held against every message.

    private static readonly string TooMany =
        $"ERR a client subscribes to at most {ChannelsMax} channels and {PatternsMax} patterns";
    private static readonly string TooLong = $"ERR a client subscribes to names of at most {Limits.MaxKeyBytes} bytes";

    public static Command[] All { get; } =
    [
        .. CommandsOf(ChannelKind.Plain, ""),
        .. CommandsOf(ChannelKind.Pattern, "p"),
        .. CommandsOf(ChannelKind.Sharded, "s"),
        new DataCommand(
            "publish",
            3,
            "pubsub loading stale fast",
            LastKey: 0,
            static (_, request) => Publish(PublicationKind.Plain, request)),
        new DataCommand(
            "spublish",
            3,
            "pubsub loading stale fast",
            LastKey: 0,
            static (_, request) => Publish(PublicationKind.Sharded, request)),
        new AsyncCommand("pubsub", -2, "pubsub loading stale", DescribeAsync),
    ];

    private static Command[] CommandsOf(ChannelKind kind, string prefix)
    {
        return [Of($"{prefix}subscribe", -2, Subscribe), Of($"{prefix}unsubscribe", -1, Unsubscribe)];

        // What is before them has its replies first, and so messages never come before the reply to their subscription.
        Command Of(string name, int arity, Func<RedisConnection, ChannelKind, Arguments, Reply> run) =>
            new AsyncCommand(
                name,
                arity,
                "pubsub noscript loading stale",
                (connection, request) => Task.FromResult(run(connection, kind, request)))
            {
                IsForSubscribers = true,
            };
    }

    private static Reply Publish(PublicationKind kind, Arguments request)
    {
        CommandException.ThrowIf(request[1].Length > Limits.MaxKeyBytes, TooLong);
        return new Reply(ReplyKind.ReceiverCount)
        {
            Publications = [new Publication(kind, request[1].ToArray(), request[2].ToArray())]
        };
    }

    private static Reply Subscribe(RedisConnection connection, ChannelKind kind, Arguments request)
    {
        var max = kind == ChannelKind.Pattern ? PatternsMax : ChannelsMax;
        CommandException.ThrowIf(connection.CountOf(kind) + request.Count - 1 > max, TooMany);
        CommandException.ThrowIf(request.Rest.Any(name => name.Length > Limits.MaxKeyBytes), TooLong);
        var channels = connection.Listener.Channels;
        var subscriber = connection.Subscriber ??= new Subscriber(connection);
        return Several(NamesIn(request).Select(name =>
        {
            channels.Add(kind, name, subscriber);
            return Confirm(connection, kind, request, name.Memory);
        }));
    }

    private static Reply Unsubscribe(RedisConnection connection, ChannelKind kind, Arguments request)
    {
        var names = request.Count > 1 ? NamesIn(request) : connection.Subscriber?.NamesOf(kind).ToList() ?? [];
        var replies = Several(names.Select(name =>
        {
            connection.Listener.Channels.Remove(kind, name, connection.Subscriber);
            return Confirm(connection, kind, request, name.Memory);
        }));
        connection.WriteMessages(); // What has come before leaves before.
        return names.Count > 0 ? replies : Confirm(connection, kind, request, Reply.Null);
    }

    private static List<ByteString> NamesIn(Arguments request) =>
        [.. request.Rest.Select(name => ByteString.CopyFrom(name.Span))];

    private static Reply Several(IEnumerable<Reply> replies) => new(ReplyKind.Sequence, Items: [.. replies]);

    // Redis counts patterns along with channels.
    private static Reply Confirm(RedisConnection connection, ChannelKind kind, Arguments request, Reply name) =>
        Reply.Push(
            request.GetString(0).ToLowerInvariant(), name, kind == ChannelKind.Sharded
                ? connection.CountOf(kind)
                : connection.CountOf(ChannelKind.Plain) + connection.CountOf(ChannelKind.Pattern));

    private static async Task<Reply> DescribeAsync(RedisConnection connection, Arguments request)
    {
        var channels = connection.Listener.Channels;
        return (request.GetString(1).ToUpperInvariant(), request.Count) switch
        {
            ("CHANNELS", <= 3) => List(ChannelKind.Plain),
            ("SHARDCHANNELS", <= 3) => List(ChannelKind.Sharded),
            ("NUMSUB" or "SHARDNUMSUB", _) => request.Rest.Skip(1).Zip(await channels.CountAsync(request))
                .SelectMany(channel => (Reply[])[channel.First, channel.Second]).ToArray(),
            ("NUMPAT", 2) => channels.NamesOf(ChannelKind.Pattern).Count,
            _ => throw ServerCommands.UnknownSubcommand(request),
        };

        Reply List(ChannelKind kind) => channels.NamesOf(kind)
            .Where(name => request.Count == 2 || Glob.IsMatch(request[2].Span, name.Span))
            .Select(name => (Reply)name.Memory)
            .ToArray();
    }
}
