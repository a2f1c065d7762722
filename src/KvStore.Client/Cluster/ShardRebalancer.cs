using System.Net;

namespace KvStore.Client;

/// <summary>Adds and removes shards, and moves slots until all have equally many. Not thread-safe.</summary>
/// <remarks>
/// It starts one move at a time, and keeps no state. If it is stopped, the shards finish that move by themselves, and
/// another run does the rest.
/// </remarks>
/// <param name="client">Sends the requests, with the cluster secret.</param>
/// <param name="shards">The primary endpoint of each shard by its name: all members, and then those to add.</param>
/// <param name="leaving">The names of the shards to remove. At least one other must remain.</param>
public sealed class ShardRebalancer(
    ShardClient client, IReadOnlyDictionary<string, Uri> shards, IReadOnlyCollection<string> leaving)
{
    private const int SlotCount = 16_384;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);

    /// <summary>Called at each poll with what is going on, and with the share of the slots that has moved.</summary>
    public Action<string, double> OnProgress { get; init; } = static (_, _) => { };

    /// <summary>How long a shard may be unable to answer or to serve before the run fails.</summary>
    public TimeSpan OutageTimeout { get; init; } = TimeSpan.FromMinutes(2);

    private List<string> Remaining => [.. shards.Keys.Except(leaving)];

    /// <summary>Returns the moves that a run would make, and changes nothing.</summary>
    /// <exception cref="NodeException">A shard does not answer, or cannot be added.</exception>
    public Task<List<PlannedMove>> PlanAsync(CancellationToken cancellationToken) => RetryAsync(
        async () => PlannedMove.Plan(await PollAsync(isPlanning: true, cancellationToken), Remaining),
        progress: 0,
        cancellationToken);

    /// <summary>Makes all changes, through failovers of any shard.</summary>
    /// <exception cref="NodeException">A shard stays down, or a move is refused or canceled.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        var progress = 0.0;
        var totalSlots = 0;
        var leftSlots = 0;
        var targets = new Dictionary<string, string>(); // Of each source's last move, whoever has started it.
        while (!await RetryAsync(TakeStepAsync, progress, cancellationToken))
        {
            await Task.Delay(PollInterval, cancellationToken);
        }

        // Returns whether all is done.
        async Task<bool> TakeStepAsync()
        {
            var infos = await PollAsync(isPlanning: false, cancellationToken);
            await AddMembersAsync(infos, cancellationToken);
            var sourcesFirst = infos.OrderBy(info => info.Move?.Source != info.Name);
            if (sourcesFirst.FirstOrDefault(info => info.Move is not null) is { Move: { } move })
            {
                var isCopying = move.Phase == MoveInfo.Copying
                    && infos.Exists(info => info.Name == move.Source && info.Move == move);
                if (isCopying && !leaving.Contains(move.Target))
                {
                    targets[move.Source] = move.Target;
                }
                else if (isCopying)
                {
                    targets.Remove(move.Source);
                    try
                    {
                        await client.CancelMoveAsync(shards[move.Source], move.Id, cancellationToken);
                    }
                    catch (NodeException e) when (e.StatusCode == HttpStatusCode.Conflict)
                    {
                        // The slots have just been handed over, and a later move takes them back.
                    }
                }

                if (totalSlots > 0)
                {
                    // The source moves only a part of the planned slots if the target is a full cache.
                    var movedSlots = move.Progress * PlannedMove.CountSlots(move.Slots);
                    progress = 1 - ((leftSlots - movedSlots) / totalSlots);
                }

                OnProgress(move.ToString(), progress);
                return false;
            }

            if (infos.Find(info => info.CancelReason is not null && targets.ContainsKey(info.Name)) is { } from)
            {
                throw Refuse($"The move from {from.Name} to {targets[from.Name]} was canceled. {from.CancelReason}");
            }

            if (infos.Sum(info => PlannedMove.ListSlots(info).Count) != SlotCount)
            {
                throw new NodeException(
                    "Some slots belong to a shard that does not answer, or is not known here. Run kvstore shard "
                    + "rebalance when kvstore status shows that all shards serve.");
            }

            if (PlannedMove.Plan(infos, Remaining) is not [var next, ..] plan)
            {
                await RemoveMembersAsync(infos, cancellationToken);
                return true;
            }

            leftSlots = plan.Sum(planned => planned.SlotCount);
            totalSlots = Math.Max(totalSlots, leftSlots);
            await client.StartMoveAsync(shards[next.Source], next.Target, next.Slots, cancellationToken);
            targets[next.Source] = next.Target;
            return false;
        }
    }

    private static NodeException Refuse(string message) => new(message) { StatusCode = HttpStatusCode.Conflict };

    private Task<T> RetryAsync<T>(Func<Task<T>> step, double progress, CancellationToken cancellationToken)
    {
        var waited = Stopwatch.StartNew();
        return Retries.RepeatAsync(
            step,
            failure => failure.IsTransient && waited.Elapsed < OutageTimeout,
            PollInterval,
            reason => OnProgress($"Waiting: {reason}", progress),
            cancellationToken);
    }

    private async Task<List<ShardInfo>> PollAsync(bool isPlanning, CancellationToken cancellationToken)
    {
        var infos = new List<ShardInfo>();
        foreach (var (name, url) in shards.OrderBy(shard => leaving.Contains(shard.Key)))
        {
            try
            {
                infos.Add(await client.GetShardAsync(url, cancellationToken));
            }
            catch (NodeException)
                when (leaving.Contains(name) && infos.Sum(info => PlannedMove.ListSlots(info).Count) == SlotCount)
            {
                continue; // A shard without slots can be removed while it is down.
            }
            catch (NodeException e) when (e.IsTransient)
            {
                var message = $"{name} does not answer. {e.Message} Run the command again when it is up. If it is "
                    + $"lost for good, run kvstore shard recover {name}.";

                // A primary endpoint holds a request through a failover, so this is an outage. That is a likely reason
                // to remove a shard, and nothing has been changed yet.
                throw isPlanning && leaving.Contains(name) ? Refuse(message) : new NodeException(message, e);
            }

            if (infos[^1].Name != name || infos.Select(info => info.MapId).OfType<string>().Distinct().Count() > 1)
            {
                throw Refuse(
                    $"{url} is not {name} of this cluster. "
                    + "A new shard needs empty data directories, and all shards in SHARDS.");
            }
        }

        var problem = await new NewShardCheck(client.Nodes, shards).FindProblemAsync(infos, leaving, cancellationToken);
        return problem is null ? infos : throw Refuse(problem);
    }

    // Throws until all remaining shards know each other, and can take slots.
    private async Task AddMembersAsync(List<ShardInfo> infos, CancellationToken cancellationToken)
    {
        // A restored member must hear from all others before it serves, and has no address for one that is added now.
        var waiting = infos.Find(
            info => info is { MapId: not null, Problem: not null } && PlannedMove.ListSlots(info).Count > 0);
        if (waiting is not null)
        {
            throw new NodeException(waiting.Problem!);
        }

        var remaining = infos.FindAll(info => !leaving.Contains(info.Name));
        var readyMembers = infos.Where(info =>
            info is { MapId: not null, Problem: null } && info.Members.Contains(info.Name));
        foreach (var member in readyMembers)
        {
            if (remaining.Find(info => !member.Members.Contains(info.Name)) is { } added)
            {
                await client.AddShardAsync(shards[member.Name], added.Address, cancellationToken);
                throw new NodeException($"{added.Name} is joining.");
            }
        }

        var unready = infos.Find(info => leaving.Contains(info.Name)
            ? info is { MapId: not null, Problem: not null }
            : info.Problem is not null || !info.Members.Contains(info.Name));
        if (unready is not null)
        {
            throw new NodeException(unready.Problem ?? $"{unready.Name} is joining.");
        }
    }

    // The shard itself goes first, because only it can tell that no slots are on their way to it.
    private async Task RemoveMembersAsync(List<ShardInfo> infos, CancellationToken cancellationToken)
    {
        foreach (var name in leaving)
        {
            if (infos.Exists(info => info.MapId is not null && info.Slots.Any(range => range.Shard == name)))
            {
                throw new NodeException($"Not all shards know yet that {name} has no slots.");
            }

            foreach (var info in infos.Where(info => info.Members.Contains(name)).OrderBy(info => info.Name != name))
            {
                await client.RemoveShardAsync(shards[info.Name], name, cancellationToken);
            }
        }
    }
}
