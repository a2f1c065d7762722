using System.Net;
using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Sharding;

/// <summary>
/// Polls the primary endpoints of all shards, and tells the <see cref="ShardRouter"/> of addresses that lead to the
/// wrong place. On the leader, it also gives a new shard its map, and keeps the hints in that map up to date. A shard
/// that is down is reported to clients, but keeps its slots.
/// </summary>
/// <param name="getShard">Polls a primary endpoint, like <see cref="ShardClient.GetShardAsync"/>.</param>
internal sealed partial class ShardMonitor(
    ShardRouter router,
    MemberChanges memberChanges,
    MoveContext context,
    Func<Uri, CancellationToken, Task<ShardInfo>> getShard,
    TimeProvider time,
    ILogger logger) : BackgroundService
{
    /// <summary>Why a cluster with a search index gets no shards.</summary>
    public const string HasIndexProblem =
        "The cluster has a search index, and a query cannot span shards. Delete the index with FT.DROPINDEX first.";

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan StartupPollInterval = TimeSpan.FromMilliseconds(250);

    // A follower needs its result only for its own clients, and for when it is elected.
    private static readonly TimeSpan FollowerPollInterval = TimeSpan.FromSeconds(10);

    // A shard calls after each of its checks, which can wait for a poll to time out.
    private static readonly TimeSpan CallLifetime = 3 * PollInterval;

    // Clients may drop a failed shard until they next ask, so a failover must not count. Redis's default is the same.
    private static readonly TimeSpan FailureTimeout = TimeSpan.FromSeconds(15);

    private readonly HashSet<string> _compared = []; // The shards whose slots have agreed with this node's map.

    private volatile ShardPoll[] _polls =
        [.. router.Options.Shards.Select(shard => new ShardPoll(shard, Info: null, "It has not been asked yet."))];

    private volatile Call? _call;
    private bool _seemsRolledBack;
    private HashSet<string> _logged = [];

    /// <summary>The last poll of each shard, in the order of their addresses. Thread-safe.</summary>
    public IReadOnlyList<ShardPoll> Polls => _polls;

    private bool IsLeader => context.Replica.Status.IsLeader;

    /// <summary>Notes what another shard announces. Thread-safe.</summary>
    /// <exception cref="FormatException">Its map is malformed.</exception>
    public void OnRequest(ShardRequest request)
    {
        if (request.Type != ShardRequest.Types.Kind.Exchange || request.Receiver != context.Shard)
        {
            return;
        }

        var sender = SlotMap.Parse(request.Map.Span);
        if (context.LatestMap?.IsPeerOf(sender) == true)
        {
            router.OnAnnounced(sender);
        }
        else if (!sender.IsCopy
            && sender.MemberNames.Contains(sender.Self)
            && sender.MemberNames.Contains(context.Shard)
            && router.FindAddress(sender.Self) is null)
        {
            _call = new Call(sender, time.GetTimestamp());
        }
    }

    /// <summary>Returns whether the current incarnation of a shard answers now. Thread-safe.</summary>
    public async Task<bool> IsCurrentAsync(string shard, CancellationToken cancellationToken) =>
        router.FindAddress(shard) is { } address
        && await PollAsync(address, cancellationToken) is { Error: null, Relation: ShardRelation.Current };

    /// <summary>Runs until it is canceled.</summary>
    public async Task RunAsync(CancellationToken stoppingToken)
    {
        // Followers poll less often, and must not serve reads after their leader has stopped.
        context.Replica.ReadIndexServer.IsFenced = () => router.Setup.IsDisputed;
        while (!stoppingToken.IsCancellationRequested)
        {
            var members = router.Map?.Members ?? [];
            await CheckAsync(stoppingToken);
            var checkedAt = time.GetTimestamp();
            do
            {
                await Task.Delay(StartupPollInterval, time, stoppingToken);
            }
            while (time.GetElapsedTime(checkedAt) < GetPollInterval()
                && members.SequenceEqual(router.Map?.Members ?? []));
        }
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) => RunAsync(stoppingToken);

    [LoggerMessage(EventId = 4902, Message = "{Problem}")]
    private static partial void LogProblem(ILogger logger, LogLevel level, string problem);

    private TimeSpan GetPollInterval() => context.Replica.Status switch
    {
        _ when _seemsRolledBack => StartupPollInterval,
        { IsLeader: true } when router.Map is null || _polls.Any(IsJoining) => StartupPollInterval,
        { IsLeader: false, HasLeader: true } when router.Problem is null => FollowerPollInterval,
        _ => PollInterval,
    };

    private bool IsJoining(ShardPoll poll) =>
        poll is { Error: null, Map: not { IsConfirmed: true } } && router.IsMember(poll.Address.Name);

    // As in Redis, a node never reports itself as failed.
    private bool HasFailed(ShardPoll poll) => poll.Address.Name != context.Shard
        && poll.UnreachableSince is { } since
        && time.GetElapsedTime(since) >= FailureTimeout;

    private async Task CheckAsync(CancellationToken stoppingToken)
    {
        _polls = await Task.WhenAll(router.Addresses.Select(address => PollAsync(address, stoppingToken)));
        context.Peers = _polls.ToDictionary(poll => poll.Address.Name, poll => poll.Info?.ClusterId);
        router.FailedShards = _polls.Where(HasFailed).Select(poll => poll.Address.Name).ToHashSet();
        var members = Array.FindAll(
            _polls,
            poll => router.IsMember(poll.Address.Name) || router.Map?.FindMember(poll.Address.Name) is null);
        var caller = _call is var (sender, at) && time.GetElapsedTime(at) < CallLifetime ? sender : null;
        var own = router.Map?.AsStoredBy(context.ClusterId);
        var report = SetupReport.Create(router.Options, context.Replica.Status.ClusterId, own, members, caller);
        if (report.NewMap is { } map && IsLeader && !await TryAssignAsync(map))
        {
            report = report with
            {
                Problem = context.Replica.Store.State.LogTail.Catalog.Indexes.IsEmpty
                    ? $"{map.Self} has keys from before it was a shard. Start it without SHARD and SHARDS (in "
                        + "Aspire, without WithShards), and run kvstore shard convert to make it the first shard. "
                        + "All others must start empty."
                    : $"{map.Self} cannot become a shard. Start it without SHARD and SHARDS. {HasIndexProblem}",
            };
        }

        if (FindRollback() is { } rollback)
        {
            report = report with { Problem = report.Problem ?? rollback, IsDisputed = true };
        }

        router.Setup = report;
        if (IsLeader)
        {
            LogNewProblems(report);
            await LearnAsync(stoppingToken);
        }
    }

    private void LogNewProblems(SetupReport report)
    {
        // Shards normally start at different times.
        var isWaiting = report.Faults.Count == 0 && router.Map is null && _polls.Any(poll => poll.Error is not null);
        var outages =
            from poll in _polls
            where poll.Error is not null && router.Map is not null && router.IsMember(poll.Address.Name)
            select $"{poll.Address.Name} does not answer, and misses what is published here. {poll.Error}";
        var problems = report.Faults.Values.Append(report.Problem).OfType<string>().Concat(outages).ToHashSet();
        var members = router.Addresses.Where(shard => router.IsMember(shard.Name)).ToList();
        problems.UnionWith(members.Select(shard => router.Readers.FindConflict(shard.Name, members)).OfType<string>());
        foreach (var problem in problems.Except(_logged))
        {
            LogProblem(logger, isWaiting ? LogLevel.Information : LogLevel.Warning, problem);
        }

        _logged = problems;
    }

    private async Task LearnAsync(CancellationToken stoppingToken)
    {
        try
        {
            foreach (var poll in _polls.Where(poll => poll.Map?.Self == poll.Address.Name))
            {
                if (poll.Error is null || poll.Relation == ShardRelation.SelfIsReplaced)
                {
                    await memberChanges.LearnAsync(poll.Map!);
                }
            }

            // A member that has lost its data, and whose settings lack this shard, has no other way to hear of it.
            var unaware = _polls.Where(poll => poll is { Error: null, Info: { } info }
                && info.MapId != router.Map?.Id
                && !info.Peers.ContainsKey(context.Shard));
            var names = unaware.Select(poll => poll.Address.Name).Intersect(router.Map?.MemberNames ?? []).ToList();
            if (names is not [] && await context.ReadMapAsync() is { IsReplaced: false } map)
            {
                await context.AnnounceAsync(map, names, stoppingToken);
            }
        }
        catch (MoveException)
        {
            // The next check tries again.
        }
    }

    private async Task<ShardPoll> PollAsync(ShardAddress address, CancellationToken stoppingToken)
    {
        var previous = Array.Find(_polls, poll => poll.Address == address)
            ?? new(address, Info: null, "It was removed.");
        if (previous.Relation == ShardRelation.SelfIsReplaced)
        {
            return previous; // That is final, even if the shard cannot log it.
        }

        if (previous.Error is not null && !router.IsMember(address.Name) && router.Options.Find(address.Name) is null)
        {
            return previous; // It has been shut down, and something else may get its address.
        }

        try
        {
            var earlier = context.LatestMap;
            var poll = new ShardPoll(address, await getShard(address.PeerUrl, stoppingToken), Error: null);
            poll = poll with { Relation = FindRelation(earlier, poll) };
            router.Readers.Update(address.Name, poll.Info!);
            if (poll.Relation is ShardRelation.SelfIsReplaced or ShardRelation.Diverged && !router.Setup.IsDisputed)
            {
                // The shard must not go on serving while another poll times out.
                router.Setup = SetupReport.Create(router.Options, context.ClusterId, earlier, [poll], caller: null);
            }

            return poll;
        }
        catch (NodeException e) when (e.Message == ApiProblem.NotFound.Detail)
        {
            var advice = $"{address.PeerUrl} is a follower. Put the URL of the shard's primary endpoint in SHARDS.";
            return new ShardPoll(address, Info: null, e.IsNotLeader ? advice : e.Message, IsUnsharded: !e.IsNotLeader);
        }
        catch (Exception e) when (e is NodeException or OperationCanceledException or FormatException)
        {
            // A proxy or a load balancer can answer for a shard that does not.
            var isUnreachable = e is OperationCanceledException
                or NodeException { IsTransient: true }
                or NodeException { StatusCode: HttpStatusCode.BadGateway or HttpStatusCode.GatewayTimeout };
            return previous with
            {
                Error = e.Message,
                IsUnsharded = false,
                UnreachableSince = isUnreachable ? previous.UnreachableSince ?? time.GetTimestamp() : null,
            };
        }
    }

    // A member knows this shard as it was before the poll. It need not know what has changed since.
    private ShardRelation FindRelation(SlotMap? earlier, ShardPoll poll)
    {
        var name = poll.Address.Name;
        return poll.Map?.Self == name && name != context.Shard && earlier?.MemberNames.Contains(name) == true
            ? earlier.GetRelation(poll.Map)
            : ShardRelation.Unknown;
    }

    // A running follower can merely be behind its leader, but one that starts may have old data like all of its peers.
    private string? FindRollback()
    {
        ShardPoll? owner = null;
        foreach (var poll in _polls.Where(poll => poll.Relation == ShardRelation.Current))
        {
            if ((_compared.Add(poll.Address.Name) || IsLeader) && context.LatestMap?.IsOutdatedBy(poll.Map!) == true)
            {
                _compared.Remove(poll.Address.Name);
                owner = poll;
            }
        }

        _seemsRolledBack = owner is not null;
        return owner is null
            ? null
            : $"This data of {context.Shard} is from before it gave slots to {owner.Address.Name}. If that lasts, and "
                + "no newer data exists, stop its nodes, and restore it with kvstore snapshot save --data and kvstore "
                + "snapshot restore.";
    }

    // Returns false if the store has keys. If nothing is written otherwise, the next check tries again.
    private async Task<bool> TryAssignAsync(SlotMap map)
    {
        var isEmpty = true;
        var command = new PendingCommand(key: default, time.GetTimestamp())
        {
            Execute = txn => isEmpty = txn.TryAssignSlots(map),
            RequiresCommit = true,
        };
        var result = await context.Replica.Writes.Queue.RunAsync(command);
        await Task.Yield(); // The completing thread has clients' replies to send.
        if (result is WriteResult.Success && !map.IsCopy && router.LatestMap?.GetRanges(map.Self) is { } ranges)
        {
            logger.SlotsOwned(map.Self, ranges);
        }

        return isEmpty;
    }

    private sealed record Call(SlotMap Sender, long ReceivedAt);
}
