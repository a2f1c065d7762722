using System.ComponentModel;
using KvStore.Analysis.Common;
using Spectre.Console;
using Spectre.Console.Cli;

namespace KvStore.Analysis.Bench;

/// <summary>The options of the <c>bench</c> command.</summary>
internal sealed class BenchSettings : CommandSettings
{
    private const long MaxDataSetBytes = 10_000_000_000;

    // The defaults of these options depend on --workloads and --new-member.
    private readonly double? _seconds;
    private readonly int? _rounds;
    private readonly int? _keys;

    [CommandOption("--workloads")]
    [Description("Measure the commands of typical applications, alongside Redis, Valkey and Garnet.")]
    public bool Workloads { get; init; }

    [CommandOption("--reads")]
    [Description("Measure reads instead of writes.")]
    public bool Reads { get; init; }

    [CommandOption("--catch-up")]
    [Description("Measure how long a restarted follower takes to catch up on keys written while it was down.")]
    public bool CatchUp { get; init; }

    [CommandOption("--new-member")]
    [Description("Measure how long a new member takes to receive all keys, alongside a new Redis replica.")]
    public bool NewMember { get; init; }

    [CommandOption("--alone")]
    [Description("Measure only KvStore. By default, the other stores are included if they are on the PATH.")]
    public bool Alone { get; init; }

    [CommandOption("--connections <COUNT>")]
    [Description("Number of connections, each with one request in flight. Can be repeated. Default: 1, 50 and 200, "
        + "or 50 with --workloads.")]
    public int[] Connections { get => field ?? (Workloads ? [50] : [1, 50, 200]); init; }

    [CommandOption("--seconds <SECONDS>")]
    [Description("How long each store is measured in each round. Default: 5, or 1 with --workloads.")]
    public double Seconds { get => _seconds ?? (Workloads ? 1 : 5); init => _seconds = value; }

    [CommandOption("--rounds <COUNT>")]
    [Description("Number of rounds, of which the median is reported. Default: 5, or 3 with --workloads.")]
    public int Rounds { get => _rounds ?? (Workloads ? 3 : 5); init => _rounds = value; }

    [CommandOption("--keys <COUNT>")]
    [Description("Number of string keys, all of which are preloaded. Default: 10000, or 200000 with --workloads, or "
        + "1000000 with --new-member.")]
    public int Keys { get => _keys ?? (NewMember ? 1_000_000 : Workloads ? 200_000 : 10_000); init => _keys = value; }

    [CommandOption("--value-bytes <BYTES>")]
    [Description("Size of each value, up to 1 MiB. Default: 100.")]
    public int ValueBytes { get; init; } = 100;

    [CommandOption("--followers <COUNT>")]
    [Description("Followers per store, from 2 to 8. A write waits for a majority of all nodes. Default: 5.")]
    public int Followers { get; init; } = 5;

    [CommandOption("--plot <FILE.svg>")]
    [Description("Repeat the run with one follower of each store killed, and plot latency against throughput.")]
    public string? Plot { get; init; }

    [CommandOption("--rows <NAMES>")]
    [Description("With --workloads: the workloads to run, such as get,zrank,ycsb-a. Default: all.")]
    public string? Rows { get; init; }

    [CommandOption("--systems <NAMES>")]
    [Description("With --workloads: the stores to compare KvStore with. Default: redis,valkey,garnet.")]
    public string? Systems { get; init; }

    [CommandOption("--baseline <DIRECTORY>")]
    [Description("With --workloads: also compare with the build of KvStore.Node in this directory.")]
    public string? Baseline { get; init; }

    [CommandOption("--node-modules <DIRECTORY>")]
    [Description("With --workloads: also measure BullMQ, with the npm packages bullmq and ioredis in this directory.")]
    public string? NodeModules { get; init; }

    [CommandOption("--endpoint")]
    [Description("With --workloads: also measure KvStore through its primary endpoint.")]
    public bool Endpoint { get; init; }

    [CommandOption("--cache-size-mb <MB>")]
    [Description("With --workloads: the CACHE_SIZE_MB of each KvStore node. Default: the node's own default.")]
    public int? CacheSizeMb { get; init; }

    [CommandOption("--output <DIRECTORY>")]
    [Description("With --workloads: directory for the tables and the plot. Default: analysis-results.")]
    public string Output { get; init; } = "analysis-results";

    /// <summary>Returns the workloads from which <c>--rows</c> selects.</summary>
    public List<Workload> GetWorkloads() =>
        [.. WorkloadCatalog.Create(Keys, ValueBytes), .. NodeModules is null ? [] : WorkloadCatalog.JobQueues];

    public override ValidationResult Validate() =>
        FindError() is { } error ? ValidationResult.Error(error) : ValidationResult.Success();

    private static string? FindUnknownName(string option, string? names, IReadOnlyList<string> knownNames) =>
        names?.Split(',').Except(knownNames).FirstOrDefault() is { } name
            ? $"{option} contains '{name}', which is not one of {string.Join(',', knownNames)}."
            : null;

    private string? FindError() => this switch
    {
        _ when Connections.Any(count => count is < 1 or > 10_000) => "--connections must be from 1 to 10000.",
        { Seconds: not (> 0 and <= 86_400) } => "--seconds must be greater than 0 and at most 86400.",
        { Rounds: < 1 or > 1000 } => "--rounds must be from 1 to 1000.",
        { Keys: < 1 or > 100_000_000 } => "--keys must be from 1 to 100000000.",
        { ValueBytes: < 1 or > 1 << 20 } => "--value-bytes must be from 1 to 1048576.",
        _ when (long)Keys * ValueBytes > MaxDataSetBytes =>
            $"--keys times --value-bytes must be at most {MaxDataSetBytes}, because every node stores the whole "
            + "data set. Use fewer keys.",
        { Followers: < 2 or > 8 } => "--followers must be from 2 to 8.",
        { CatchUp: true } when Reads || Plot is not null => "--catch-up cannot be combined with --reads or --plot.",
        { NewMember: true } when Workloads || Reads || CatchUp || Plot is not null =>
            "--new-member cannot be combined with --workloads, --reads, --catch-up or --plot.",
        { NewMember: true, Followers: 8 } =>
            "--followers must be at most 7 with --new-member, because a cluster has at most 9 members.",
        { Plot: { } plot } when !plot.EndsWith(".svg", StringComparison.Ordinal) => "--plot must end in .svg.",
        { Plot: { } plot } when !Directory.Exists(Path.GetDirectoryName(Path.GetFullPath(plot))) =>
            $"--plot must be in an existing directory, but the directory of '{plot}' does not exist.",
        { Workloads: true } => FindWorkloadsError(),
        _ when (Rows ?? Systems ?? Baseline ?? NodeModules) is not null || CacheSizeMb is not null || Endpoint =>
            "--rows, --systems, --baseline, --node-modules, --endpoint and --cache-size-mb need --workloads.",
        _ => null,
    };

    private string? FindWorkloadsError() => this switch
    {
        _ when Reads || CatchUp || Plot is not null || Connections.Length > 1 =>
            "--workloads cannot be combined with --reads, --catch-up, --plot or a repeated --connections.",
        { CacheSizeMb: < 1 } => "--cache-size-mb must be at least 1.",
        { Baseline: { } baseline } when !File.Exists(Path.Combine(baseline, KvStoreCluster.NodeAssembly)) =>
            $"--baseline must be a directory that contains {KvStoreCluster.NodeAssembly}.",
        { NodeModules: { } modules } when !Directory.Exists(Path.Combine(modules, "bullmq")) =>
            "--node-modules must be a directory that contains bullmq. Create it with: npm install bullmq ioredis",
        { NodeModules: null } when Rows?.Contains("bullmq", StringComparison.Ordinal) == true =>
            "The BullMQ workloads need --node-modules.",
        _ => FindUnknownName("--rows", Rows, GetWorkloads().ConvertAll(row => row.Id))
            ?? FindUnknownName("--systems", Systems, WorkloadBenchmark.ComparisonStores),
    };
}
