using KvStore.Commands;
using KvStore.Node.Sharding;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// Routes one client's requests on a shard. Clients send a redirected request again without the state of its
/// connection, so this class takes care of the watches and the subscriptions whose slot has moved.
/// </summary>
internal sealed class ClientRouting(RedisConnection connection, ShardRouter router)
{
    private const string AbortedError = "EXECABORT Transaction discarded because its slot has moved. Run it again.";

    private SlotMap? _subscribedMap;
    private WatchedKeySet? _abortedWatch;
    private bool _wasWatchRedirected;

    // It takes any error in a condition for "false". After a redirected EXEC, it fails the commands' tasks and yet
    // sends the commands again.
    private bool IsStackExchangeRedis => connection.IsStackExchangeRedis;

    /// <summary>Returns the error for a request that this shard must not execute or queue; null if it may.</summary>
    /// <param name="wasAccepted">Whether a proxy repeats a request that an earlier leader has not redirected.</param>
    public string? Route(Command command, Arguments request, Func<bool> wasAccepted)
    {
        if (router.Route(command, request) is not { } error)
        {
            ForgetAbortedWatch(command, request);
            return FindNonMemberRefusal(command, request) ?? RedirectWrite(command, request) ?? command.Name switch
            {
                "unwatch" => EndWatch(),
                "exec" when connection.Multi?.Slot >= 0 && router.Problem is { } problem => $"CLUSTERDOWN {problem}",
                _ => null,
            };
        }

        var slot = RequestSlots.Find(command, request);
        if (slot < 0 || RequestSlots.FindRefusal(command, request) is not null)
        {
            return error;
        }

        // The command is queued, so that EXEC can abort as if the watched key had changed.
        var watched = connection.WatchedKeys;
        if (wasAccepted() || (connection.Multi is not null && watched?.HasSlot(slot) == true))
        {
            return null;
        }

        // Redirecting the read between WATCH and MULTI would take the transaction to where nothing is watched.
        _wasWatchRedirected |= command.Name == "watch";
        if (command.Name != "watch" && watched != _abortedWatch && watched?.HasSlot(slot) == true)
        {
            _abortedWatch = watched;
            return AbortedError;
        }

        return error;
    }

    /// <summary>Returns the error for a request whose slot has moved since it was routed. Thread-safe.</summary>
    public string Redirect(SlotMovedException moved, bool isTransaction) =>
        isTransaction && IsStackExchangeRedis ? AbortedError : router.Redirect(moved);

    /// <summary>Ends the subscriptions to the shard channels that have moved. Call only between two replies.</summary>
    public void UnsubscribeMoved()
    {
        if (connection is not { Subscriber: { } subscriber, Replies.HasPending: false }
            || router.Map is not { } map
            || ReferenceEquals(map, _subscribedMap))
        {
            return;
        }

        _subscribedMap = map;
        var channels = subscriber.GetNames(ChannelKind.Sharded);
        foreach (var channel in channels.Where(channel => !_subscribedMap.Owns(HashSlot.Of(channel.Span))).ToList())
        {
            connection.Server.PubSub.Unsubscribe(ChannelKind.Sharded, channel, subscriber);
            connection.Output.WriteMessages();
            connection.Replies.Add(Reply.Push("sunsubscribe", channel.Memory, channels.Count));
        }
    }

    // A replica of Redis Cluster sends a write to its master.
    private string? RedirectWrite(Command command, Arguments request) =>
        connection.IsReader && command.NeedsLeader(request) && RequestSlots.Find(command, request) is >= 0 and var slot
            ? $"MOVED {slot} {router.FindAddress(router.Options.Name)!.RedisAddress}"
            : null;

    private string? FindNonMemberRefusal(Command command, Arguments request)
    {
        if (connection.Session is not { Membership: not ShardMembership.Member, IsOperator: false } session)
        {
            return null;
        }

        session.HasUncheckedSubscription |=
            command.Name is "subscribe" or "psubscribe" || command.FindSubcommand(request)?.Name == "tracking";
        return NonMemberRequests.FindRefusal(router, session.Membership, command, request);
    }

    // The client has run that transaction again on the new owner, and never ends its watch here.
    private void ForgetAbortedWatch(Command command, Arguments request)
    {
        if (_abortedWatch is not null
            && (command.Name == "watch"
                || (connection.Multi?.Slot == RequestSlots.None && RequestSlots.Find(command, request) >= 0)))
        {
            if (connection.WatchedKeys == _abortedWatch)
            {
                _abortedWatch.RemoveMoved(router.LatestMap!);
            }

            _abortedWatch = null;
        }
    }

    // An error here makes StackExchange.Redis throw, rather than report that a condition has failed.
    private string? EndWatch()
    {
        var wasRedirected = _wasWatchRedirected;
        _wasWatchRedirected = false;
        _abortedWatch = null;
        if (!IsStackExchangeRedis
            || connection is { Multi: not null } or { Relay: { IsRestoring: true } or { IsRecovering: true } }
            || !(wasRedirected || connection.WatchedKeys?.HasMoved(router.LatestMap!) == true))
        {
            return null;
        }

        connection.WatchedKeys = null;
        return AbortedError;
    }
}
