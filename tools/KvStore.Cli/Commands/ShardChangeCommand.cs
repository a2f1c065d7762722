using System.CommandLine;
using System.Net;
using System.Security.Authentication;
using System.Text.Json;
using KvStore.Cli.Import;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary>
/// <c>kvstore shard add</c>, <c>remove</c> and <c>rebalance</c>, which differ in the shards that remain.
/// </summary>
internal sealed class ShardChangeCommand : ClusterCommand
{
    private const string Remarks = """
        The command prints its plan, and then moves the slots while the cluster serves.
        If it is stopped, the current move still finishes; run it again for the rest.
        'kvstore shard cancel' undoes that move instead.

        Examples:
        """;

    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan StartupPollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan StartupTimeout = TimeSpan.FromMinutes(2);

    private readonly Option<bool> _dryRun = new("--dry-run") { Description = "Print the plan, and change nothing." };
    private readonly Stopwatch _sinceStart = new();
    private readonly Stopwatch _sinceReport = Stopwatch.StartNew();
    private string? _lastReport;

    private ShardChangeCommand(string name, string description, CliContext context, string example)
        : base(name, description, context)
    {
        Epilog = $"{Remarks}\n  kvstore shard {example} --dry-run\n  kvstore shard {example}";
        ExitCodes[ExitCode.Success] = "All shards have equally many slots, or --dry-run was given.";
        ExitCodes[ExitCode.Failure] = "A shard is down, has no room or has other settings, or a move was canceled.";
        AddOptions(_dryRun);
    }

    private Argument<string[]>? Added { get; set; }

    private Argument<string[]>? Removed { get; set; }

    public static ShardChangeCommand CreateAdd(CliContext context)
    {
        var command = new ShardChangeCommand(
            "add", "Add running shards, and give them a share of the slots.", context, "add http://db3:8090");
        command.Added = command.AddList("url", "The HTTP address of each new shard's primary endpoint.");
        return command;
    }

    public static ShardChangeCommand CreateRemove(CliContext context)
    {
        var command = new ShardChangeCommand(
            "remove", "Move all slots off some shards, and remove those.", context, "remove shard3");
        command.Removed = command.AddList("name", "The SHARD of each.");
        return command;
    }

    public static ShardChangeCommand CreateRebalance(CliContext context) =>
        new("rebalance", "Give all shards equally many slots.", context, "rebalance");

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var cluster = CreateClient();
        var client = new ShardClient(cluster.Nodes);
        var shards = await FindPrimariesAsync(cluster, cancellationToken);
        var memberCount = shards.Count;
        foreach (var text in Added is null ? [] : Parsed.GetRequiredValue(Added))
        {
            await AddAsync(client, shards, text, cancellationToken);
        }

        var named = Removed is null ? [] : Parsed.GetRequiredValue(Removed);
        var leaving = named.Intersect(shards.Keys).ToList();
        Context.WriteWarnings(named.Except(leaving).Select(name => $"{name} is no shard of this cluster."));
        if (leaving.Count == shards.Count)
        {
            throw new CliException("At least one shard must remain.");
        }

        if (Removed is not null && leaving is [])
        {
            WriteResult(
                new Result([], IsDone: true), $"Nothing was changed. The shards are {string.Join(", ", shards.Keys)}.");
            return ExitCode.Success;
        }

        var rebalancer = new ShardRebalancer(client, shards, leaving) { OnProgress = Report };
        var plan = await rebalancer.PlanAsync(cancellationToken);
        WritePlan(IsJson ? Context.Error : Context.Output, plan);
        if (Parsed.GetValue(_dryRun))
        {
            WriteResult(new Result(plan, IsDone: false), "Nothing was changed.");
            return ExitCode.Success;
        }

        _sinceStart.Start();
        await rebalancer.RunAsync(cancellationToken);
        if (shards.Count > memberCount)
        {
            await WarnOfDifferencesAsync(cluster, cancellationToken);
        }

        var next = leaving is [] ? "" : $" You can now stop {string.Join(", ", leaving)}.";
        WriteResult(
            new Result(plan, IsDone: true),
            $"The slots are divided among {string.Join(", ", shards.Keys.Except(leaving))}.{next}");
        return ExitCode.Success;
    }

    // Waiting does not help against another protocol, another server or an untrusted certificate.
    private static bool MayBeStarting(NodeException e) => e.IsTransient
        && e.InnerException is not JsonException
        && e.GetBaseException() is not (AuthenticationException
            or HttpRequestException { HttpRequestError: HttpRequestError.InvalidResponse });

    private static void WritePlan(TextWriter output, List<PlannedMove> plan)
    {
        if (plan is [])
        {
            output.WriteLine("No slot has to move.");
            return;
        }

        var rows = plan.Select(move => new[]
        {
            move.Source, move.Target, move.Slots, $"~{move.Keys.ToString("N0", CultureInfo.InvariantCulture)}",
            $"~{ByteSize.Format(move.Bytes)}",
        });
        TextTable.Write(output, [["FROM", "TO", "SLOTS", "KEYS", "SIZE"], .. rows]);
    }

    private async Task AddAsync(
        ShardClient client, Dictionary<string, Uri> shards, string text, CancellationToken cancellationToken)
    {
        var url = NodeAddress.ParseUrl(text)
            ?? throw new CliException($"'{text}' is no HTTP address such as http://db3:8090.");
        try
        {
            var info = await WaitForShardAsync(client, url, cancellationToken);
            if (!shards.TryAdd(info.Name, url)
                && (await client.GetShardAsync(shards[info.Name], cancellationToken)).ClusterId != info.ClusterId)
            {
                throw new CliException(
                    $"The cluster already has a {info.Name}. Start the new nodes empty, with another SHARD.");
            }
        }
        catch (NodeException e) when (e.StatusCode == HttpStatusCode.NotFound)
        {
            throw new CliException($"{text} is not the primary endpoint of nodes that have SHARD and SHARDS.", e);
        }
    }

    // A new shard copies one member, so it may have a user that was deleted only on the others.
    private async Task WarnOfDifferencesAsync(ClusterClient cluster, CancellationToken cancellationToken)
    {
        var connections = new List<(string Shard, RespClient Client)>();
        try
        {
            var leader = (await cluster.GetStatusAsync(cancellationToken)).GetReachableLeader();
            foreach (var (name, shard) in await FindShardsAsync(cluster, leader, cancellationToken) ?? [])
            {
                connections.Add((name, await new ClusterTarget(shard, Context, cancellationToken).ConnectAsync()));
            }

            if (ShardCommand.ListDifferentItems(connections) is [_, ..] items)
            {
                Context.WriteWarnings($"The shards differ in: {string.Join(", ", items)}. See kvstore shard diff.");
            }
        }
        catch (Exception e) when (e is NodeException or CliException or IOException)
        {
            Context.WriteWarnings($"The users and functions were not compared; run kvstore shard diff. {e.Message}");
        }
        finally
        {
            connections.ForEach(connection => connection.Client.Dispose());
        }
    }

    // The shard has usually just been started.
    private Task<ShardInfo> WaitForShardAsync(ShardClient client, Uri url, CancellationToken cancellationToken)
    {
        var waited = Stopwatch.StartNew();
        return Retries.RepeatAsync(
            () => client.GetShardAsync(url, cancellationToken),
            failure => MayBeStarting(failure) && waited.Elapsed < StartupTimeout && !Parsed.GetValue(_dryRun),
            StartupPollInterval,
            reason => Report($"Waiting: {reason}", progress: 0),
            cancellationToken);
    }

    private Argument<string[]> AddList(string name, string description)
    {
        var argument = new Argument<string[]>(name) { Description = description, Arity = ArgumentArity.OneOrMore };
        AddPositional(argument);
        return argument;
    }

    private void Report(string status, double progress)
    {
        const double MinProgressForEstimate = 0.02;
        if (status == _lastReport || _sinceReport.Elapsed < ReportInterval)
        {
            return;
        }

        _lastReport = status;
        _sinceReport.Restart();
        var estimate = progress is > MinProgressForEstimate and < 1
            ? $" About {Math.Ceiling(_sinceStart.Elapsed.TotalSeconds * (1 - progress) / progress)} s are left."
            : "";
        Context.Error.WriteLine($"[{100 * progress,3:0} %] {status}{estimate}");
    }

    private sealed record Result(List<PlannedMove> Moves, bool IsDone);
}
