using System.CommandLine;
using System.Net;
using KvStore.Cli.Infrastructure;
using KvStore.Client;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore shard recover</c>: accepts the loss of a shard, so that all slots are served again.</summary>
/// <remarks>The shards decide who owns what. The command only gives its consent, so it can be run again.</remarks>
internal sealed class ShardRecoverCommand : ClusterCommand
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(1);

    private readonly Argument<string[]> _names =
        new("name") { Description = "The SHARD of each lost shard.", Arity = ArgumentArity.OneOrMore };

    private readonly Option<bool> _remove =
        new("--remove") { Description = "Go on without these shards, and give their slots to the others." };

    private readonly Option<bool> _accept =
        new("--accept-data-loss") { Description = "Make the change. Without it, the command only prints the plan." };

    public ShardRecoverCommand(CliContext context)
        : base("recover", "Serve all slots again after a shard's data is lost for good.", context)
    {
        Epilog = """
            If the shard has backups, restore it instead: it then returns by itself.
            Otherwise, start empty nodes in its place, or pass --remove. All other shards
            must be up, and the old nodes must stay stopped.

            Examples:
              kvstore shard recover shard2
              kvstore shard recover shard2 --accept-data-loss
              kvstore shard recover shard2 --remove --accept-data-loss
            """;
        ExitCodes[ExitCode.Success] = "All slots are served.";
        ExitCodes[ExitCode.Failure] = "Another shard does not serve, or this one is not lost or has other settings.";
        ExitCodes[ExitCode.ProblemsFound] = "The plan needs --accept-data-loss. Nothing was changed.";
        AddPositional(_names);
        AddOptions(_remove, _accept);
    }

    private string[] Names => [.. Parsed.GetRequiredValue(_names).Distinct()];

    private string[] Removed => Parsed.GetValue(_remove) ? Names : [];

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var cluster = CreateClient();
        var shards = await PollAsync(cluster, cancellationToken);
        var plan = Plan(shards);
        if (FindUnfinished(shards, plan) is null)
        {
            if (FindProblem(shards) is { } problem)
            {
                throw new CliException($"Nothing was changed, because every slot has an owner. {problem}");
            }

            WriteResult(new Result([], IsDone: true), "Nothing was changed, because all slots are served.");
            return ExitCode.Success;
        }

        await CheckReplacementsAsync(cluster.Nodes, shards, cancellationToken);
        var losses = ListLosses(plan);
        var warning = RestoreDirectory.DescribeFencing(string.Join(", ", Names));
        await WarnOfBackupsAsync(cluster.Nodes, shards[0], cancellationToken);
        if (!Parsed.GetValue(_accept))
        {
            const string Advice = "Nothing was changed. To go on, add --accept-data-loss.";
            WriteResult(new Result(losses, IsDone: false), [.. Describe(losses, "would serve"), warning, Advice]);
            return ExitCode.ProblemsFound;
        }

        var waited = Stopwatch.StartNew();
        while ((FindUnfinished(shards, plan) ?? FindProblem(shards)) is { } unfinished)
        {
            if (waited.Elapsed > Timeout)
            {
                throw new CliException($"The recovery has not finished. {unfinished} Then run the command again.");
            }

            await ApplyAsync(new ShardClient(cluster.Nodes), shards, plan, cancellationToken);
            await Task.Delay(PollInterval, cancellationToken);
            shards = await PollAsync(cluster, cancellationToken);
            plan = Plan(shards);
            if (plan.Values.Any(slots => slots.Count > 0))
            {
                throw new CliException("The shards have changed meanwhile. Run the command again for the new plan.");
            }
        }

        WriteResult(new Result(losses, IsDone: true), [.. Describe(losses, "now serves"), warning]);
        return ExitCode.Success;
    }

    private static List<Loss> ListLosses(Dictionary<string, SlotSet> plan) =>
        [.. plan.Where(pair => pair.Value.Count > 0).Select(pair => new Loss(pair.Key, $"{pair.Value}"))];

    private static IEnumerable<string> Describe(List<Loss> losses, string verb) => losses
        .Select(loss => $"{loss.Shard} {verb} the slots {loss.Slots} without their keys, which no shard has.")
        .DefaultIfEmpty("No further slot is left without keys, but the last writes to the old nodes may be missing.");

    private static string? FindProblem(List<Shard> shards) => shards
        .Where(shard => shard.Info.Problem is not null)
        .Select(shard => $"{shard.Map.Self} does not serve: {shard.Info.Problem}")
        .FirstOrDefault();

    // As with a new shard, one without the password or the backups would weaken the whole cluster.
    private async Task CheckReplacementsAsync(NodeClient nodes, List<Shard> shards, CancellationToken cancellationToken)
    {
        var replacements = shards.FindAll(shard => !shard.Map.IsConfirmed && Names.Contains(shard.Map.Self));
        foreach (var replacement in replacements)
        {
            var expected = await Task.WhenAll(shards.Except(replacements).Select(ReadAsync));
            if ((await ReadAsync(replacement)).FindMismatch(expected) is { } mismatch)
            {
                throw new CliException($"The new {replacement.Map.Self} cannot take over. {mismatch}");
            }
        }

        Task<ShardEnvironment> ReadAsync(Shard shard) =>
            ShardEnvironment.ReadAsync(nodes, shard.Url, shard.Info, cancellationToken);
    }

    // Each shard has a folder of its name in the same target.
    private async Task WarnOfBackupsAsync(NodeClient nodes, Shard shard, CancellationToken cancellationToken)
    {
        if ((await nodes.GetLocationsAsync(shard.Url, cancellationToken)).BackupUrl is { } url)
        {
            var folders = Names.Select(name => url[..^shard.Map.Self.Length] + name);
            Context.WriteWarnings(
                $"This command takes no keys from the backups in {string.Join(" and ", folders)}. To keep them, use "
                + "'kvstore backup restore' instead, or 'kvstore backup restore-keys' afterwards.");
        }
    }

    private Dictionary<string, SlotSet> Plan(List<Shard> shards) => LostSlots.Divide(
        shards.ConvertAll(shard => shard.Map),
        Removed,
        heirs: Removed is [] ? Names : [.. shards.Select(shard => shard.Map.Self)]);

    private string? FindUnfinished(List<Shard> shards, Dictionary<string, SlotSet> plan)
    {
        var unsettled = shards.Find(shard =>
            shard.Map is { IsConfirmed: false } or { AcceptedLoss: not null } or { Move.IsInterrupted: true }
            || shard.Map.Shards.Intersect(Removed).Any()
            || plan.GetValueOrDefault(shard.Map.Self)?.Count > 0);
        return unsettled is null ? null : unsettled.Info.Problem ?? $"See the log of {unsettled.Map.Self}'s leader.";
    }

    private async Task ApplyAsync(
        ShardClient client, List<Shard> shards, Dictionary<string, SlotSet> plan, CancellationToken cancellationToken)
    {
        foreach (var (url, _, map) in shards)
        {
            foreach (var name in map.IsConfirmed ? map.MemberNames.Intersect(Removed) : Removed)
            {
                await client.DeclareLostAsync(url, name, cancellationToken);
            }
        }

        foreach (var (url, _, map) in shards.Where(shard => plan.ContainsKey(shard.Map.Self)))
        {
            if (plan[map.Self].Count > 0 || (Removed is [] && map is { IsConfirmed: false, AcceptedLoss: null }))
            {
                await client.AcceptLossAsync(url, $"{plan[map.Self]}", cancellationToken);
            }
        }
    }

    // Returns the shards that remain.
    private async Task<List<Shard>> PollAsync(ClusterClient cluster, CancellationToken cancellationToken)
    {
        var client = new ShardClient(cluster.Nodes);
        var urls = await FindPrimariesAsync(cluster, cancellationToken);
        var polls = await Task.WhenAll(urls.Select(pair => TryPollAsync(pair.Key, pair.Value)));
        var shards = polls.Select(poll => poll.Shard).OfType<Shard>().ToList();
        var others = shards.FindAll(shard => !Removed.Contains(shard.Map.Self));
        var best = others.MaxBy(shard => (shard.Map.IsConfirmed, !Names.Contains(shard.Map.Self)))?.Map
            ?? throw new CliException("At least one shard must remain, and answer. Pass it with --node.");

        // A restored shard can have learned of further members since it listed the addresses.
        if (best.MemberNames.Except(urls.Keys).ToList() is [_, ..] unlisted
            && (await FindPrimariesAsync(cluster, cancellationToken)).Keys.Intersect(unlisted).Any())
        {
            return await PollAsync(cluster, cancellationToken);
        }

        if (Names.Except(best.MemberNames).Except(Removed.Where(IsKnown)).FirstOrDefault() is { } unknown)
        {
            throw new CliException(best.FindMember(unknown) is { IsLost: true }
                ? $"{unknown} has been declared lost. To finish its removal, add --remove."
                : $"{unknown} is no shard of this cluster. The shards are {string.Join(", ", best.MemberNames)}.");
        }

        shards.RemoveAll(shard => shard.Map.Id != best.Id || !best.MemberNames.Contains(shard.Map.Self));
        foreach (var name in best.MemberNames)
        {
            var map = shards.Find(shard => shard.Map.Self == name)?.Map;
            var error = Array.Find(polls, poll => poll.Name == name).Error ?? "Check its entry in SHARDS.";
            if (FindRefusal(name, map, error) is { } refusal)
            {
                throw new CliException(refusal);
            }
        }

        var remaining = shards.Intersect(others).ToList();
        return LostSlots.FindUnaware(remaining.ConvertAll(shard => shard.Map), GetListed) is { } unaware
            ? throw new CliException(
                $"{unaware} is restored, and knows none of the shards that serve. List all shards in its SHARDS, "
                + "restart it, and run the command again.")
            : remaining;

        IEnumerable<string> GetListed(string name) => shards.Find(shard => shard.Map.Self == name)!.Info.Peers.Keys;

        bool IsKnown(string name) => best.FindMember(name) is not null;

        async Task<(string Name, Shard? Shard, string? Error)> TryPollAsync(string name, Uri url)
        {
            try
            {
                var info = await client.GetShardAsync(url, cancellationToken);
                var map = info.MapBase64 is null ? null : SlotMap.Parse(info.MapBase64);
                var shard = map is { IsReplaced: false } && map.Self == name ? new Shard(url, info, map) : null;
                return (name, shard, info.Problem);
            }
            catch (NodeException e)
            {
                return (name, null, e.Message);
            }
        }
    }

    private string? FindRefusal(string name, SlotMap? map, string error) => map switch
    {
        { IsCopy: false } when Removed.Contains(name) =>
            $"{name} is running with its data. To keep that, leave it out, and run kvstore shard remove afterwards.",
        _ when Removed.Contains(name) => null,
        null when Names.Contains(name) =>
            $"No replacement for {name} is ready. {error} Restore its backup or start it empty, or pass --remove to "
            + "go on without it.",
        null => $"{name} is not available. {error} Start it, or name it too if it is lost.",
        { IsCopy: true, OwnIncarnation: null, AcceptedLoss: null } when !Names.Contains(name) && map.HasSlots(name) =>
            $"{name} has started without its data too. Restore it first, or name it too if it is lost.",
        _ => null,
    };

    private sealed record Shard(Uri Url, ShardInfo Info, SlotMap Map);

    private sealed record Loss(string Shard, string Slots);

    private sealed record Result(List<Loss> LostSlots, bool IsDone);
}
