using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Sharding;

/// <summary>
/// Polls the primary endpoints of all shards, and tells the <see cref="ShardRouter"/> of addresses that lead to the
/// wrong place. On the leader, it also gives a new shard its map, and keeps the hints in that map up to date. A shard
/// that is down changes nothing.
/// </summary>
internal sealed partial class ShardMonitor(
    ShardRouter router,
    SlotMover mover,
    ShardClient client,
    NodeStatus status,
    CommandExecutor executor,
    TimeProvider time,
    ILogger<ShardMonitor> logger) : BackgroundService
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan StartupPollInterval = TimeSpan.FromMilliseconds(250);

    // A follower needs its result only for its own clients, and for when it is elected.
    private static readonly TimeSpan FollowerPollInterval = TimeSpan.FromSeconds(10);

    private volatile ShardPoll[] _polls =
        [.. router.Options.Shards.Select(shard => new ShardPoll(shard, Info: null, "It has not been asked yet."))];

    private HashSet<string> _logged = [];

    /// <summary>The last poll of each shard, in the order of their addresses. Thread-safe.</summary>
    public IReadOnlyList<ShardPoll> Polls => _polls;

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (!stoppingToken.IsCancellationRequested)
        {
            var members = router.Map?.Members ?? [];
            router.Setup = await CheckAsync(stoppingToken);
            var checkedAt = time.GetTimestamp();
            do
            {
                await Task.Delay(StartupPollInterval, time, stoppingToken);
            }
            while (time.GetElapsedTime(checkedAt) < GetPollInterval()
                && members.SequenceEqual(router.Map?.Members ?? []));
        }
    }

    [LoggerMessage(EventId = 4902, Message = "{Problem}")]
    private static partial void LogProblem(ILogger logger, LogLevel level, string problem);

    private TimeSpan GetPollInterval() => status.Current switch
    {
        { IsLeader: true } when router.Map is null => StartupPollInterval,
        { IsLeader: false, HasLeader: true } when router.Problem is null => FollowerPollInterval,
        _ => PollInterval,
    };

    private async Task<SetupReport> CheckAsync(CancellationToken stoppingToken)
    {
        _polls = await Task.WhenAll(router.Addresses.Select(address => PollAsync(address, stoppingToken)));
        var members = Array.FindAll(
            _polls,
            poll => router.IsMember(poll.Address.Name) || router.Map?.FindMember(poll.Address.Name) is null);
        var report = SetupReport.Create(router.Options, status.Current.ClusterId, router.Map, members);
        if (report.NewMap is { } map && status.Current.IsLeader && !await TryAssignAsync(map))
        {
            report = report with
            {
                Problem = $"{map.Self} has keys from before it was a shard. Start it without SHARD and SHARDS (in "
                    + "Aspire, without WithShards), and run kvstore shard convert to make it the first shard. "
                    + "All others must start empty.",
            };
        }

        if (status.Current.IsLeader)
        {
            LogNewProblems(report);
            await LearnAsync(stoppingToken);
        }

        return report;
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
            foreach (var poll in _polls.Where(poll => poll.Error is null && poll.Map is not null))
            {
                await mover.LearnAsync(poll.Map!, stoppingToken);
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
        if (previous.Error is not null && !router.IsMember(address.Name) && router.Options.Find(address.Name) is null)
        {
            return previous; // It has been shut down, and something else may get its address.
        }

        try
        {
            return new ShardPoll(address, await client.GetShardAsync(address.PeerUrl, stoppingToken), Error: null);
        }
        catch (NodeException e) when (e.Message == ApiProblem.NotFound.Detail)
        {
            var advice = $"{address.PeerUrl} is a follower. Put the URL of the shard's primary endpoint in SHARDS.";
            return new ShardPoll(address, Info: null, e.IsNotLeader ? advice : e.Message, IsUnsharded: !e.IsNotLeader);
        }
        catch (Exception e) when (e is NodeException or OperationCanceledException or FormatException)
        {
            return previous with { Error = e.Message, IsUnsharded = false };
        }
    }

    // Returns false if the store has keys. If nothing is written otherwise, the next check tries again.
    private async Task<bool> TryAssignAsync(SlotMap map)
    {
        var isEmpty = true;
        var command = new PendingCommand(key: [], time.GetTimestamp())
        {
            Execute = txn => isEmpty = txn.Source.Format < FormatVersions.Sharding || txn.TryAssignSlots(map),
            RequiresCommit = true,
        };
        await executor.SubmitAsync(command);
        var result = await command.Completion;
        await Task.Yield(); // The completing thread has clients' replies to send.
        if (result is WriteResult.Success && !map.IsCopy && router.LatestMap?.GetRanges(map.Self) is { } ranges)
        {
            logger.SlotsOwned(map.Self, ranges);
        }

        return isEmpty;
    }
}
