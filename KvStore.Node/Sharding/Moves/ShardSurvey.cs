using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>One round of asking all shards for their maps, and who the members are by those.</summary>
/// <remarks>
/// A new or restored shard cannot go by its own list of members. The <i>survivors</i> have the current one: the shards
/// that serve. If there is none, all shards have been restored, and the maps of the latest generation count.
/// </remarks>
internal sealed class ShardSurvey
{
    private readonly SlotMap _own;
    private readonly List<SlotMap> _answers = [];
    private readonly Dictionary<string, string?> _errors = []; // For each shard that has been asked.
    private readonly ConcurrentDictionary<string, string> _foundIds = [];

    private ShardSurvey(SlotMap own)
    {
        _own = own;
        Cluster = own;
    }

    /// <summary>This shard's map, with the generation and the members that the cluster has.</summary>
    public SlotMap Cluster { get; private set; }

    /// <summary>The maps of the other members that have answered, in the order of their names.</summary>
    public List<SlotMap> Others =>
    [
        .. _answers.Where(map => Cluster.MemberNames.Contains(map.Self))
            .OrderBy(map => map.Self, StringComparer.Ordinal),
    ];

    /// <summary>A member that serves; null if there is none.</summary>
    public SlotMap? Survivor => Others.Find(IsSurvivor);

    /// <summary>A member whose address for this shard does not lead here; null if there is none.</summary>
    public string? Misdirected => Others.Find(map => _foundIds[map.Self] != _own.ClusterId)?.Self;

    /// <summary>Asks the members, and those that their answers name.</summary>
    /// <exception cref="MoveException">The operator must say whether a shard in <c>SHARDS</c> is a member.</exception>
    public static async Task<ShardSurvey> RunAsync(
        MoveContext context, SlotMap own, CancellationToken cancellationToken)
    {
        var survey = new ShardSurvey(own);
        await survey.AskMembersAsync(context, cancellationToken);
        if (!own.IsConfirmed && survey.Survivor is null && survey.FindError() is null)
        {
            await survey.AskLaterShardsAsync(context, cancellationToken);
            await survey.AskMembersAsync(context, cancellationToken);
        }

        return survey;
    }

    /// <summary>Returns why the maps of the members cannot be compared, and what to do; null if they can.</summary>
    public string? FindError()
    {
        if (Cluster.MemberNames.Select(name => _errors[name]).OfType<string>().FirstOrDefault() is { } error)
        {
            return error;
        }

        if (Others.Find(map => map.IsConfirmed && !IsSurvivor(map)) is { } replaced)
        {
            // The backups of a rehearsal also have a later generation than the shards in production.
            var rehearsal = _own.IsConfirmed || _own.IsCopy || replaced.IsReplaced || _own.HasGenerationOf(replaced)
                ? ""
                : $" But if they have your current data, keep them, and restore {_own.Self} with the --cluster that "
                    + "has run beside them, from kvstore backup list.";
            return $"The address of {replaced.Self} leads to nodes that have been replaced or removed. Stop them, and "
                + $"start the current {replaced.Self} there, or correct SHARDS.{rehearsal}";
        }

        var diverged = Others.Prepend(_own).FirstOrDefault(
            map => map.IsConfirmed ? !Cluster.HasGenerationOf(map) : !map.IsCopy && !Cluster.DescendsFrom(map));
        if (diverged is null)
        {
            return null;
        }

        // Only a shard that serves tells which history counts.
        return Survivor is null && !_own.IsConfirmed
            ? DescribeHistories(diverged)
            : $"The data of {diverged.Self} and that of another shard come from different restores. Keep the "
                + $"directories of {diverged.Self}, and restore it with the --cluster that has run beside the others, "
                + "from kvstore backup list. If that has no backups, start it empty. But if the shards that serve "
                + "have outdated data, stop those instead, and start or restore the current ones.";
    }

    private static string DescribeHistories(SlotMap diverged) =>
        $"The restored shards come from different histories, and {diverged.Self} has one of them. Keep their "
        + "directories, and restore all of them again with one kvstore backup restore, which chooses backups that "
        + "belong together. Start those that it leaves out empty.";

    // Returns the members of a map that another map does not know to have left since.
    private static IEnumerable<string> GetRemainingMembers(SlotMap map, SlotMap other) =>
        (map.HasGenerationOf(other) ? map.WithMembers(other.Members) : map).MemberNames;

    private bool IsSurvivor(SlotMap map) => map is { IsConfirmed: true, IsReplaced: false }
        && map.MemberNames.Contains(map.Self)
        && !_answers.Where(other => other.IsConfirmed).Append(_own).Any(other => other.Supersedes(map));

    // A shard that serves is never left behind unasked. A restored one is, unless it continues this history, and has
    // keys or has outlived a member.
    private bool IsLater(SlotMap map) => map is { IsCopy: false, IsReplaced: false }
        && GetRemainingMembers(map, Cluster).Contains(map.Self)
        && (map.IsConfirmed
            ? !Cluster.Supersedes(map)
            : map.DescendsFrom(Cluster)
                && (map.HasSlots(map.Self) || Cluster.MemberNames.Except(map.MemberNames).Any()));

    // Such a restored shard would serve beside this cluster: it needs none of its members, and finds none later.
    private bool IsRival(SlotMap map) => map is { IsConfirmed: false, IsCopy: false, IsReplaced: false }
        && map.MemberNames.Contains(map.Self)
        && !map.MemberNames.Intersect(Cluster.MemberNames).Any()
        && !(Cluster.DescendsFrom(map) && GetRemainingMembers(Cluster, map).Intersect(Cluster.MemberNames).Any());

    private async Task AskMembersAsync(MoveContext context, CancellationToken cancellationToken)
    {
        while (Cluster.MemberNames.Except(_errors.Keys).ToList() is [_, ..] names)
        {
            foreach (var (name, map, error) in await AskAsync(context, names, cancellationToken))
            {
                var failure = error ?? (map is null ? $"{name} has no slot map yet." : null);
                if (name == _own.Self)
                {
                    var isTwin = failure is null && map!.ClusterId != _own.ClusterId;
                    _errors[name] = isTwin ? $"The address of {name} leads to other nodes. Correct SHARDS." : failure;
                }
                else if (failure is null)
                {
                    Add(map!);
                }
                else
                {
                    _errors[name] = $"{failure} If {name} is lost for good, run kvstore shard recover {name}.";
                }
            }
        }
    }

    // Either all shards go back to before such a shard was added, or it is the only one that was not lost.
    private async Task AskLaterShardsAsync(MoveContext context, CancellationToken cancellationToken)
    {
        if (context.ConfiguredShards.Count == 1 && _own is { IsCopy: false, AcceptedLoss: null })
        {
            throw new MoveException(
                $"{_own.Self} is restored, and SHARDS names no other shard. List all that the cluster has now. If "
                + $"there are none, run kvstore shard recover {_own.Self}.");
        }

        var names = context.ConfiguredShards.Except(Cluster.MemberNames).Except(_answers.Select(map => map.Self))
            .Where(name => name != _own.Self);
        var answers = await AskAsync(context, names, cancellationToken);
        foreach (var (name, map, error) in answers)
        {
            // A shard that was removed before that point can have been added again.
            if (error is not null && (Cluster.FindMember(name) is not { IsLost: true } || _own.AcceptedLoss is null))
            {
                throw new MoveException(
                    $"{name} is in SHARDS, but was no member at the restored point. {error} Start it, or delete it "
                    + "from SHARDS to go on without its keys.");
            }

            if (map is null || !IsLater(map))
            {
                continue;
            }

            // An empty shard has no point to go back to. It has merely copied an outdated map.
            if (_own is { IsCopy: false, AcceptedLoss: null })
            {
                var warning = map.MemberNames.Contains(_own.Self)
                    ? ""
                    : $" That gives up the keys of {_own.Self}, which {name} no longer counts as a member.";
                throw new MoveException(
                    $"{name} was added after the restored point. To take all keys back to that point, "
                    + $"stop {name}, move its data directories away, and start it empty. To keep {name} with its "
                    + $"keys, run kvstore shard recover {_own.Self}.{warning}");
            }

            Add(map);
        }

        var rival = answers.Select(answer => answer.Map).OfType<SlotMap>().FirstOrDefault(IsRival);
        if (rival is not null && Survivor is null)
        {
            throw new MoveException(DescribeHistories(rival));
        }
    }

    private Task<(string Name, SlotMap? Map, string? Error)[]> AskAsync(
        MoveContext context, IEnumerable<string> names, CancellationToken cancellationToken)
    {
        return Task.WhenAll(names.Select(AskOneAsync));

        async Task<(string, SlotMap?, string?)> AskOneAsync(string name)
        {
            try
            {
                var response = await context.SendAsync(name, _own, new ShardRequest(), cancellationToken);
                _foundIds[name] = response.FoundClusterId;
                return (name, response.Map.IsEmpty ? null : SlotMap.Parse(response.Map.Span), null);
            }
            catch (MoveException e)
            {
                return (name, null, e.Message);
            }
        }
    }

    private void Add(SlotMap answer)
    {
        _errors[answer.Self] = null;
        _answers.Add(answer);
        var sources = _answers.FindAll(IsSurvivor) is [_, ..] survivors
            ? survivors
            : [.. _answers.Prepend(_own).Where(map => map is { IsConfirmed: false, IsCopy: false })];
        if (!_own.IsConfirmed && sources.MaxBy(map => map.Generations.Count) is { } latest)
        {
            Cluster = (_own with { Generations = latest.Generations, Members = [] })
                .WithMembers(sources.Where(latest.HasGenerationOf).SelectMany(map => map.Members));
        }
    }
}
