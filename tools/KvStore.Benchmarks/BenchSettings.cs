using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>The options of the benchmarks.</summary>
internal sealed record BenchSettings : IToolSettings
{
    private const long MaxDataSetBytes = 10_000_000_000;
    private const int MinKeysPerConnection = 7_500; // Each half of a large load must take several requests.

    // The defaults of these options depend on the benchmark.
    private readonly int[]? _connections;
    private readonly double? _seconds;
    private readonly int? _rounds;
    private readonly int? _keys;
    private readonly int? _valueBytes;
    private readonly int? _followers;
    private readonly int? _cpuPercent;

    public bool Workloads { get; init; }

    /// <summary>Whether the workloads are those of <see cref="CommandCatalog"/>.</summary>
    public bool Commands { get; init; }

    public bool Reads { get; init; }

    public bool CatchUp { get; init; }

    public bool NewMember { get; init; }

    public bool LargeData { get; init; }

    public bool Eviction { get; init; }

    public bool Shards { get; init; }

    public bool Readers { get; init; }

    public bool Move { get; init; }

    public bool Background { get; init; }

    public bool SlowDisk { get; init; }

    public bool Failover { get; init; }

    public bool Distance { get; init; }

    public bool Turns { get; init; }

    public bool Search { get; init; }

    public string? RediSearch { get; init; }

    public int CpuPercent { get => _cpuPercent ?? 5; init => _cpuPercent = value; }

    public bool Alone { get; init; }

    public int[] Connections
    {
        get => _connections
            ?? (Workloads || Eviction || Shards || Readers || Background ? [50]
                : LargeData || Move || Search ? [4] : Turns ? [1, 4] : [1, 50, 200]);
        init => _connections = value;
    }

    public double Seconds
    {
        get => _seconds
            ?? (Workloads || Search ? 1 : Eviction ? 20 : SlowDisk ? 30 : Failover ? 3 : Background ? 10 : 5);
        init => _seconds = value;
    }

    public int Rounds
    {
        get => _rounds ?? (Workloads || LargeData || Eviction || Shards || Readers || Background || Search ? 3
            : Failover ? 20 : 5);
        init => _rounds = value;
    }

    public int Keys
    {
        get => _keys ?? (LargeData ? 6_000_000
            : Move || SlowDisk ? 2_000_000
            : NewMember || Distance || Commands || Search ? 1_000_000
            : Workloads || Eviction || Background ? 200_000 : 10_000);
        init => _keys = value;
    }

    public int ValueBytes
    {
        get => _valueBytes ?? (LargeData || Move || SlowDisk || Background ? 500 : 100);
        init => _valueBytes = value;
    }

    public int Followers
    {
        get => _followers
            ?? (LargeData || Eviction || Shards || Move || SlowDisk || Failover || Background || Turns ? 2 : 5);
        init => _followers = value;
    }

    public string? Plot { get; init; }

    public string? Rows { get; init; }

    public string? Systems { get; init; }

    public string? Baseline { get; init; }

    public string? NodeModules { get; init; }

    public bool Direct { get; init; }

    public bool WaitAof { get; init; }

    public int? CacheSizeMb { get; init; }

    public string Output { get; init; } = "analysis-results";

    /// <summary>Declares the option behind each property.</summary>
    public static SettingsBinder<BenchSettings> CreateBinder() => new SettingsBinder<BenchSettings>()
        .Add<bool>(
            "--workloads",
            "Measure the commands of typical applications, alongside Redis, Valkey and Garnet.",
            (settings, value) => settings with { Workloads = value })
        .Add<bool>(
            "--commands",
            "Like --workloads, but measure each family of commands on a small and a large input, through both "
            + "endpoints and on the leader's port. It also measures the HTTP API alongside etcd, and import, export, "
            + "backup and restore. --rows names families, such as hashes,http,transfers, and --keys is the large size. "
            + "Default: 1000000.",
            (settings, value) => settings with { Commands = value, Workloads = value, Direct = value })
        .Add<bool>(
            "--reads",
            "Measure reads instead of writes.",
            (settings, value) => settings with { Reads = value })
        .Add<bool>(
            "--catch-up",
            "Measure how long a restarted follower takes to catch up on keys written while it was down.",
            (settings, value) => settings with { CatchUp = value })
        .Add<bool>(
            "--new-member",
            "Measure how long a new member takes to receive all keys, alongside a new Redis replica.",
            (settings, value) => settings with { NewMember = value })
        .Add<bool>(
            "--large-data",
            "Measure loading and reading data that is several times the size of a node's cache.",
            (settings, value) => settings with { LargeData = value })
        .Add<bool>(
            "--eviction",
            "Measure the hit rates of a cache alongside Redis, and writes that evict. Defaults: 200000 keys, 50 "
            + "connections, 2 followers, and 3 rounds of 20 seconds.",
            (settings, value) => settings with { Eviction = value })
        .Add<bool>(
            "--shards",
            "Measure four shards alongside one, Redis and Redis Cluster, with a CPU limit on every process. Needs "
            + "Linux and root. Defaults: 50 connections and 2 followers for each shard, and 3 rounds.",
            (settings, value) => settings with { Shards = value })
        .Add<bool>(
            "--readers",
            "Measure the reader endpoint alongside the primary endpoint, and a Redis primary and its replicas. Needs "
            + "Linux, and root for the CPU limit. Defaults: 50 connections for each node that answers, and 3 rounds "
            + $"of each of the --rows {string.Join(',', ReaderBenchmark.Rows)}.",
            (settings, value) => settings with { Readers = value })
        .Add<bool>(
            "--move",
            "Measure a move of slots alongside a new follower, and what clients notice of it. Defaults: 2000000 keys "
            + "of 500 bytes, and 4 connections and 2 followers for each shard.",
            (settings, value) => settings with { Move = value })
        .Add<bool>(
            "--background",
            "Measure how long a backup and a move take beside few clients, and what they cost many, alongside any "
            + "--baseline. Defaults: 200000 keys of 500 bytes, 50 connections, 2 followers for each of two shards, and "
            + $"3 rounds of 10 seconds of each of the --rows {string.Join(',', BackgroundBenchmark.Rows)}.",
            (settings, value) => settings with { Background = value })
        .Add<bool>(
            "--slow-disk",
            "Delay the nodes' fsyncs, and measure what a client notices and how often the leader changes. Needs Linux "
            + "and cc. Defaults: 2 followers, and 30 seconds for each of the --rows "
            + $"{string.Join(',', SlowDiskBenchmark.Rows)}.",
            (settings, value) => settings with { SlowDisk = value })
        .Add<bool>(
            "--failover",
            "Fail the leader, and measure how long clients wait and what is lost, alongside the --systems etcd,redis "
            + "and any --baseline. Needs Linux. Defaults: 2 followers, a fault after 3 seconds, and 20 rounds of each "
            + $"of the --rows {string.Join(',', FailoverBenchmark.Rows)}.",
            (settings, value) => settings with { Failover = value })
        .Add<bool>(
            "--distance",
            "Measure writes and new members over links with a round trip of 100 ms, alongside any --baseline, and "
            + "recover from the loss of a region. Needs Linux. Defaults: 1000000 keys of 1000 bytes, and the --rows "
            + $"{string.Join(',', DistanceBenchmark.Rows)}.",
            (settings, value) => settings with { Distance = value })
        .Add<bool>(
            "--turns",
            "Measure one client's writes while others pipeline expensive ones, alongside the --systems and any "
            + "--baseline. Defaults: 2 followers, and 1 and 4 connections that load.",
            (settings, value) => settings with { Turns = value })
        .Add<bool>(
            "--search",
            "Measure filters, text and vectors on one node, alongside PostgreSQL with pgvector. Needs Linux. Defaults: "
            + "1000000 --keys, a tenth as many vectors, 4 connections and 4096 MB of cache.",
            (settings, value) => settings with { Search = value })
        .Add<string>(
            "--redisearch FILE",
            "With --search: the module of RediSearch 1, to be measured too.",
            (settings, value) => settings with { RediSearch = value })
        .Add<int>(
            "--cpu-percent PERCENT",
            "With --shards or --readers: the limit of each server process, as a percentage of one core. Default: 5.",
            (settings, value) => settings with { CpuPercent = value })
        .Add<bool>(
            "--alone",
            "Measure only KvStore. By default, the other stores are included if they are on the PATH.",
            (settings, value) => settings with { Alone = value })
        .Add<int[]>(
            "--connections COUNT",
            "Number of connections, each with one request in flight. Can be repeated. Default: 1, 50 and 200, or 50 "
            + "with --workloads, or 4 with --large-data.",
            (settings, value) => settings with { Connections = value })
        .Add<double>(
            "--seconds SECONDS",
            "How long each store is measured in each round. Default: 5, or 1 with --workloads, or 30 with "
            + "--slow-disk. With --failover: the time before the fault, by default 3.",
            (settings, value) => settings with { Seconds = value })
        .Add<int>(
            "--rounds COUNT",
            "Number of rounds, of which the median is reported. Default: 5, or 3 with --workloads or --large-data, or "
            + "20 with --failover.",
            (settings, value) => settings with { Rounds = value })
        .Add<int>(
            "--keys COUNT",
            "Number of string keys, all of which are preloaded. Default: 10000, or 200000 with --workloads, or "
            + "1000000 with --new-member, or 6000000 with --large-data.",
            (settings, value) => settings with { Keys = value })
        .Add<int>(
            "--value-bytes BYTES",
            "Size of each value, up to 1 MiB. Default: 100, or 500 with --large-data.",
            (settings, value) => settings with { ValueBytes = value })
        .Add<int>(
            "--followers COUNT",
            "Followers per store, from 2 to 8. A write waits for a majority of all nodes. Default: 5, or 2 with "
            + "--large-data or --failover.",
            (settings, value) => settings with { Followers = value })
        .Add<string>(
            "--plot FILE.svg",
            "Repeat the run with one follower of each store killed, and plot latency against throughput.",
            (settings, value) => settings with { Plot = value })
        .Add<string>(
            "--rows NAMES",
            "With --workloads: the workloads to run, such as get,zrank,ycsb-a; sidekiq, celery and output-cache run "
            + "only if they are named. With --large-data: the data sets, such as strings,hashes. With --eviction: "
            + "hit-rates,writes. With --shards: set,hset,bullmq. With --readers, --distance or --background: the "
            + "measurements. With --slow-disk or --failover: the faults. Default: all.",
            (settings, value) => settings with { Rows = value })
        .Add<string>(
            "--systems NAMES",
            "With --workloads: the stores to compare KvStore with. Default: redis,valkey,garnet. With "
            + "--failover: etcd,redis.",
            (settings, value) => settings with { Systems = value })
        .Add<string>(
            "--baseline DIRECTORY",
            "With --workloads, --large-data, --slow-disk, --failover, --distance or --background: also compare with "
            + "the build of KvStore.Node in this directory.",
            (settings, value) => settings with { Baseline = value })
        .Add<string>(
            "--node-modules DIRECTORY",
            "With --workloads, --eviction or --shards: also run BullMQ, with the npm packages bullmq and ioredis in "
            + "this directory.",
            (settings, value) => settings with { NodeModules = value })
        .Add<bool>(
            "--direct",
            "With --workloads: also measure KvStore on its leader's port, without the primary endpoint.",
            (settings, value) => settings with { Direct = value })
        .Add<bool>(
            "--waitaof",
            "With --workloads: let Redis and Valkey wait for their replicas with WAITAOF instead of WAIT.",
            (settings, value) => settings with { WaitAof = value })
        .Add<int>(
            "--cache-size-mb MB",
            "With --workloads, --large-data or --eviction: the CACHE_SIZE_MB of each KvStore node. Default: 256 with "
            + "--large-data, or else the node's own.",
            (settings, value) => settings with { CacheSizeMb = value })
        .Add<string>(
            "--output DIRECTORY",
            "With --workloads or --failover: directory for the tables and the plot. Default: analysis-results.",
            (settings, value) => settings with { Output = value });

    /// <summary>Returns the workloads from which <c>--rows</c> selects.</summary>
    public List<Workload> GetWorkloads() => Commands
        ? [.. CommandCatalog.Create(Keys), .. HttpWorkloads.Create(), .. TransferWorkloads.Create(this)]
        :
        [
            .. WorkloadCatalog.Create(Keys, ValueBytes),
            .. NodeModules is null ? [] : WorkloadCatalog.CreateBullMq(NodeModules),
            .. Rows is null ? [] : WorkloadCatalog.Applications,
        ];

    /// <summary>Returns the data sets from which <c>--rows</c> selects.</summary>
    public List<LargeDataSet> GetDataSets() => LargeDataSet.CreateAll(Keys, ValueBytes);

    /// <summary>Returns whether <c>--rows</c> selects a workload or a data set.</summary>
    public bool IsSelected(string id) => Rows?.Split(',').Contains(id) ?? true;

    public string? FindError() => this switch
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
        { CacheSizeMb: < 1 } => "--cache-size-mb must be at least 1.",
        { Baseline: { } baseline } when !File.Exists(Path.Combine(baseline, KvStoreCluster.NodeAssembly)) =>
            $"--baseline must be a directory that contains {KvStoreCluster.NodeAssembly}.",
        { NodeModules: { } path } when (Workloads || Eviction || Shards)
            && !Directory.Exists(Path.Combine(path, "bullmq")) =>
            "--node-modules must be a directory that contains bullmq. Create it with: npm install bullmq ioredis",
        { Workloads: false } when Direct || WaitAof => "--direct and --waitaof need --workloads.",
        { Search: true } => FindSearchError(),
        { RediSearch: not null } => "--redisearch needs --search.",
        { Turns: true } => FindTurnsError(),
        { Background: true } => FindBackgroundError(),
        { Distance: true } => FindDistanceError(),
        { Readers: true } => FindReadersError(),
        { Failover: true } => FindFailoverError(),
        { SlowDisk: true } => FindSlowDiskError(),
        { Move: true }
            when Shards || Workloads || LargeData || Eviction || NewMember || Reads || CatchUp || Followers > 3 =>
            "--move takes only --keys, --value-bytes, --connections and at most 3 --followers.",
        { Shards: true } => FindShardsError(),
        _ when _cpuPercent is not null => "--cpu-percent needs --shards or --readers.",
        { Eviction: true } => FindEvictionError(),
        { LargeData: true } => FindLargeDataError(),
        { Workloads: true } => FindWorkloadsError(),
        _ when (Rows ?? Baseline) is not null || CacheSizeMb is not null =>
            "--rows, --baseline and --cache-size-mb need --workloads or --large-data. The first two also work with "
            + "--slow-disk and --failover.",
        _ when (Systems ?? NodeModules) is not null =>
            "--systems and --node-modules need --workloads. The first also works with --failover.",
        _ => null,
    };

    private static string? FindUnknownName(string option, string? names, IReadOnlyList<string> knownNames) =>
        names?.Split(',').Except(knownNames).FirstOrDefault() is { } name
            ? $"{option} contains '{name}', which is not one of {string.Join(',', knownNames)}."
            : null;

    private string? FindSearchError() => this switch
    {
        _ when Workloads || LargeData || Eviction || NewMember || Shards || Move || Reads || CatchUp || SlowDisk
            || Failover || Readers || Distance || Background || Turns || Connections.Length > 1
            || (Plot ?? Systems ?? Baseline ?? NodeModules) is not null
            || (_cpuPercent ?? _followers ?? _valueBytes) is not null =>
            "--search takes only --rows, --keys, --rounds, --seconds, --alone, --redisearch, --cache-size-mb and one "
            + "number of --connections.",
        { Keys: < 10_000 } => "--keys must be at least 10000 with --search.",
        _ => FindUnknownName("--rows", Rows, SearchBenchmark.Rows),
    };

    private string? FindTurnsError() => this switch
    {
        _ when Workloads || LargeData || Eviction || NewMember || Shards || Move || Reads || CatchUp || SlowDisk
            || Failover || Readers || Distance || Background || (Plot ?? Rows ?? NodeModules) is not null
            || (_cpuPercent ?? _keys ?? _valueBytes) is not null =>
            "--turns takes only --connections, --rounds, --seconds, --followers, --systems, --alone, --baseline and "
            + "--cache-size-mb.",
        _ => FindUnknownName("--systems", Systems, WorkloadBenchmark.ComparisonStores),
    };

    private string? FindBackgroundError() => this switch
    {
        _ when Workloads || LargeData || Eviction || NewMember || Shards || Move || Reads || CatchUp || SlowDisk
            || Failover || Readers || Distance || Connections.Length > 1
            || (Plot ?? Systems ?? NodeModules) is not null || (CacheSizeMb ?? _cpuPercent) is not null =>
            "--background takes only --rows, --rounds, --seconds, --keys, --value-bytes, --followers, --baseline and "
            + "one --connections.",
        _ => FindUnknownName("--rows", Rows, BackgroundBenchmark.Rows),
    };

    private string? FindDistanceError() => this switch
    {
        _ when Workloads || LargeData || Eviction || NewMember || Shards || Move || Reads || CatchUp || SlowDisk
            || Failover || Readers || _connections is not null || (Plot ?? Systems ?? NodeModules) is not null
            || (CacheSizeMb ?? _cpuPercent ?? _followers ?? _valueBytes) is not null =>
            "--distance takes only --rows, --rounds, --seconds, --keys and --baseline.",
        _ when (long)Keys * DistantCluster.ValueBytes > MaxDataSetBytes =>
            $"--keys must be at most {MaxDataSetBytes / DistantCluster.ValueBytes} with --distance.",
        _ when !OperatingSystem.IsLinux() => "--distance needs Linux, for its signals.",
        _ => FindUnknownName("--rows", Rows, DistanceBenchmark.Rows),
    };

    private string? FindFailoverError() => this switch
    {
        _ when Workloads || LargeData || Eviction || NewMember || Shards || Move || Reads || CatchUp || SlowDisk
            || _connections is not null
            || (Plot ?? NodeModules) is not null || (CacheSizeMb ?? _cpuPercent ?? _keys ?? _valueBytes) is not null =>
            "--failover takes only --rows, --rounds, --seconds, --followers, --systems, --alone, --baseline and "
            + "--output.",
        _ when !OperatingSystem.IsLinux() => "--failover needs Linux, for its signals and network namespaces.",
        { Rows: not null } when IsSelected(FailoverBenchmark.CutOff) && !Environment.IsPrivilegedProcess =>
            $"The row {FailoverBenchmark.CutOff} needs root, because it uses network namespaces.",
        _ => FindUnknownName("--rows", Rows, FailoverBenchmark.Rows)
            ?? FindUnknownName("--systems", Systems, FailoverBenchmark.Systems),
    };

    private string? FindSlowDiskError() => this switch
    {
        _ when Workloads || LargeData || Eviction || NewMember || Shards || Move || Reads || CatchUp
            || _connections is not null
            || (Plot ?? Systems ?? NodeModules) is not null || (CacheSizeMb ?? _cpuPercent ?? _rounds) is not null =>
            "--slow-disk takes only --rows, --seconds, --followers, --keys, --value-bytes and --baseline.",
        _ when !OperatingSystem.IsLinux() => "--slow-disk needs Linux, where it preloads a library into the nodes.",
        _ => FindUnknownName("--rows", Rows, SlowDiskBenchmark.Rows),
    };

    private string? FindShardsError() => this switch
    {
        _ when Workloads || LargeData || Eviction || NewMember || Reads || CatchUp || Connections.Length > 1
            || (Plot ?? Systems ?? Baseline) is not null || CacheSizeMb is not null =>
            "--shards takes only --cpu-percent, --rows, --keys, --value-bytes, --followers, --rounds, --seconds, "
            + "--node-modules, --alone and one --connections.",
        { CpuPercent: < 1 or > 100 } => "--cpu-percent must be from 1 to 100.",
        { NodeModules: null, Rows: not null } when IsSelected(ShardBenchmark.BullMq) => "BullMQ needs --node-modules.",
        _ when !OperatingSystem.IsLinux() => "--shards needs Linux, whose control groups limit the CPU time.",
        _ => FindUnknownName("--rows", Rows, ShardBenchmark.Rows),
    };

    private string? FindReadersError() => this switch
    {
        _ when Workloads || LargeData || Eviction || NewMember || Shards || Move || Reads || CatchUp || SlowDisk
            || Failover || Connections.Length > 1
            || (Plot ?? Systems ?? Baseline ?? NodeModules) is not null || CacheSizeMb is not null =>
            "--readers takes only --cpu-percent, --rows, --keys, --value-bytes, --followers, --rounds, --seconds, "
            + "--alone and one --connections.",
        { CpuPercent: < 1 or > 100 } => "--cpu-percent must be from 1 to 100.",
        _ when !OperatingSystem.IsLinux() => "--readers needs Linux, whose control groups limit the CPU time.",
        _ when ReaderBenchmark.LoadRows.Any(IsSelected) && !Environment.IsPrivilegedProcess =>
            $"The CPU limit of --readers needs root. Or use --rows {string.Join(',', ReaderBenchmark.LoneRows)}.",
        _ => FindUnknownName("--rows", Rows, ReaderBenchmark.Rows),
    };

    private string? FindEvictionError() => this switch
    {
        _ when Workloads || LargeData || NewMember || Reads || CatchUp || Connections.Length > 1
            || (Plot ?? Systems ?? Baseline) is not null =>
            "--eviction takes only --rows, --keys, --value-bytes, --followers, --rounds, --seconds, --node-modules, "
            + "--cache-size-mb, --alone and one --connections.",
        { Keys: < 10_000 } => "--keys must be at least 10000 with --eviction.",
        _ => FindUnknownName("--rows", Rows, [EvictionBenchmark.HitRates, EvictionBenchmark.Writes]),
    };

    private string? FindLargeDataError() => this switch
    {
        _ when Workloads || NewMember || Reads || CatchUp || (Plot ?? Systems ?? NodeModules) is not null =>
            "--large-data cannot be combined with another benchmark, --plot, --systems or --node-modules.",
        _ when Keys < MinKeysPerConnection * Connections.Max() =>
            $"--keys must be at least {MinKeysPerConnection} for each connection with --large-data.",
        _ when GetDataSets().Find(data => IsSelected(data.Id) && data.Bytes > MaxDataSetBytes) is { } data =>
            $"The data set {data.Id} would have more than {MaxDataSetBytes} bytes. Use fewer keys, or --rows.",
        _ when Connections.Length > 1 => "--large-data takes only one --connections.",
        _ => FindUnknownName("--rows", Rows, GetDataSets().ConvertAll(data => data.Id)),
    };

    private string? FindWorkloadsError() => this switch
    {
        _ when Reads || CatchUp || Plot is not null || Connections.Length > 1 =>
            "--workloads cannot be combined with --reads, --catch-up, --plot or a repeated --connections.",
        { NodeModules: null } when Rows?.Contains("bullmq", StringComparison.Ordinal) == true =>
            "The BullMQ workloads need --node-modules.",
        _ => FindUnknownName("--rows", Rows, [.. GetWorkloads().Select(row => row.Id).Distinct()])
            ?? FindUnknownName("--systems", Systems, WorkloadBenchmark.ComparisonStores),
    };
}
