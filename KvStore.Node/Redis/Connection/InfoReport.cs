using System.Runtime.InteropServices;
using KvStore.Node.Listeners;
using KvStore.Node.Redis.Commands.Server;
using KvStore.Node.Redis.Monitoring;
using KvStore.Node.Redis.PubSub;
using KvStore.Resp;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Connection;

/// <summary>What <c>INFO</c> says, in the words of Redis, which dashboards and tools read.</summary>
internal sealed class InfoReport(RedisListener listener)
{
    private const int FewKeys = 10_000;
    private const int CountingShare = 100; // Counting more takes one processor for a hundredth of the time at most.

    private static readonly HashSet<string> OnRequest = ["commandstats"];
    private static readonly HashSet<string> ForAll = ["all", "everything"];

    private readonly long _startedAt = listener.Loop.Timestamp;
    private (long Count, long At, TimeSpan Took, string Text)? _keyspace;

    /// <summary>Describes the node.</summary>
    /// <param name="sections">In small letters; none for the usual ones.</param>
    /// <param name="client">Who asks.</param>
    public string Describe(Transaction keys, IReadOnlySet<string> sections, RedisConnection client)
    {
        var text = new StringBuilder();
        foreach (var (name, describe) in ((string, Func<IEnumerable<string>>)[])[
            ("Server", () => DescribeServer(client.Calls.AreForSentinel == true)),
            ("Clients", DescribeClients),
            ("Memory", DescribeMemory),
            ("Persistence", DescribePersistence),
            ("Stats", DescribeCounts),
            ("Replication", () => ReplicationCommands.Describe(client)),
            ("CPU", DescribeProcessor), ("Commandstats", DescribeCalls), ("Errorstats", DescribeErrors),
            ("Cluster", () => ["cluster_enabled:0"]), ("Keyspace", () => [DescribeKeys(keys)])])
        {
            var section = name.ToLowerInvariant();
            if (sections.Contains(section) || sections.Overlaps(ForAll)
                || (!OnRequest.Contains(section) && (sections.Count == 0 || sections.Contains("default"))))
            {
                text.Append(text.Length > 0 ? "\r\n# " : "# ")
                    .AppendJoin("\r\n", [name, .. describe().Where(line => line.Length > 0), ""]);
            }
        }

        return text.ToString();
    }

    private IEnumerable<string> DescribeServer(bool isForSentinel)
    {
        var uptime = listener.Loop.ElapsedSince(_startedAt);
        return
        [
            $"redis_version:{Reply.RedisVersion}", $"redis_mode:{(isForSentinel ? "sentinel" : "standalone")}",
            $"os:{RuntimeInformation.OSDescription}", "arch_bits:64", $"process_id:{Environment.ProcessId}",
            $"run_id:{listener.Loop.Status.StoreId}",
            $"tcp_port:{listener.Loop.RedisPort}",
            $"uptime_in_seconds:{uptime.TotalSeconds:0}",
            $"uptime_in_days:{uptime.Days}",
        ];
    }

    private IEnumerable<string> DescribeClients() =>
    [
        $"connected_clients:{listener.Connections.Count}",
        $"maxclients:{ClientConnections.MaxClients}",
        $"blocked_clients:{listener.Loop.BlockedCommandCount}",
        $"tracking_clients:{listener.Connections.Count(connection => connection.Tracker is not null)}",
        $"pubsub_clients:{listener.Connections.Count(connection => connection.Subscriber?.IsActive == true)}",
    ];

    private static IEnumerable<string> DescribeMemory()
    {
        using var process = Process.GetCurrentProcess();
        return
        [
            .. Size("used_memory", process.WorkingSet64), .. Size("used_memory_rss", process.WorkingSet64),
            .. Size("used_memory_peak", process.PeakWorkingSet64),
            .. Size("total_system_memory", GC.GetGCMemoryInfo().TotalAvailableMemoryBytes),
            "maxmemory:0",
            "maxmemory_human:0B",
            "maxmemory_policy:noeviction", "mem_fragmentation_ratio:1.00",
        ];
    }

    // Every write is on disk before its client has the reply.
    private IEnumerable<string> DescribePersistence() =>
    [
        "loading:0", "rdb_changes_since_last_save:0", "rdb_bgsave_in_progress:0",
        $"rdb_last_save_time:{listener.Loop.ClusterTimeMs / 1000}",
        "rdb_last_bgsave_status:ok", "aof_enabled:1", "aof_rewrite_in_progress:0", "aof_last_bgrewrite_status:ok",
        "aof_last_write_status:ok",
    ];

    private IEnumerable<string> DescribeCounts()
    {
        var counts = listener.Statistics;
        var channels = listener.Channels;
        var rates = counts.Rates;
        return
        [
            $"total_connections_received:{counts[Counter.Connections]}",
            $"total_commands_processed:{counts.Calls.Sum(call => call.Calls)}",
            $"instantaneous_ops_per_sec:{rates.Calls}", $"total_net_input_bytes:{counts[Counter.BytesIn]}",
            $"total_net_output_bytes:{counts[Counter.BytesOut]}",
            $"instantaneous_input_kbps:{rates.BytesIn / 1024.0:0.00}",
            $"instantaneous_output_kbps:{rates.BytesOut / 1024.0:0.00}",
            $"rejected_connections:{counts[Counter.RefusedConnections]}",
            $"expired_keys:{listener.Loop.ExpiredKeyCount}",
            "evicted_keys:0",
            $"keyspace_hits:{counts[Counter.Hits]}", $"keyspace_misses:{counts[Counter.Misses]}",
            $"pubsub_channels:{channels.NamesOf(ChannelKind.Plain).Count}",
            $"pubsub_patterns:{channels.NamesOf(ChannelKind.Pattern).Count}",
            $"pubsubshard_channels:{channels.NamesOf(ChannelKind.Sharded).Count}", "latest_fork_usec:0",
            $"total_error_replies:{counts.Errors.Sum(error => error.Value)}",
        ];
    }

    private static IEnumerable<string> DescribeProcessor()
    {
        var usage = Environment.CpuUsage;
        return
        [
            $"used_cpu_sys:{usage.PrivilegedTime.TotalSeconds:0.000000}",
            $"used_cpu_user:{usage.UserTime.TotalSeconds:0.000000}",
            "used_cpu_sys_children:0.000000", "used_cpu_user_children:0.000000",
        ];
    }

    private IEnumerable<string> DescribeCalls() => listener.Statistics.Calls.Select(call =>
    {
        var microseconds = listener.Loop.ToTimeSpan(call.Ticks).TotalMicroseconds;
        return $"cmdstat_{call.Command.Name}:calls={call.Calls},usec={microseconds:0},usec_per_call={microseconds / call.Calls:0.00}";
    });

    private IEnumerable<string> DescribeErrors() =>
        listener.Statistics.Errors.Select(error => $"errorstat_{error.Key}:count={error.Value}");

    /// <summary>The line of the section Keyspace. Few keys are counted each time, and many from time to time.</summary>
    public string DescribeKeys(Transaction keys)
    {
        var loop = listener.Loop;
        if (_keyspace is { } known && known.Count > FewKeys && loop.ElapsedSince(known.At) < CountingShare * known.Took)
        {
            return known.Text;
        }

        var startedAt = loop.Timestamp;
        var steps = keys.Steps;
        var count = 0L;
        var ending = 0L;
        var endsMs = 0.0;
        foreach (var key in keys.ScanKeys())
        {
            count++;
            ending += key.ExpiresAtMs > 0 ? 1 : 0;
            endsMs += key.ExpiresAtMs > 0 ? key.ExpiresAtMs - keys.StartTimeMs : 0;
        }

        // More are counted for all who ask: a script that does so first must not fail for it.
        keys.Steps = steps + Math.Min(count, FewKeys);
        var text = count == 0 ? "" : $"db0:keys={count},expires={ending},avg_ttl={endsMs / Math.Max(ending, 1):0}";
        _keyspace = (count, loop.Timestamp, loop.ElapsedSince(startedAt), text);
        return text;
    }

    private static IEnumerable<string> Size(string name, long bytes)
    {
        var (unit, factor) = bytes >= 1 << 30 ? ("G", 1 << 30) : bytes >= 1 << 20 ? ("M", 1 << 20) : ("K", 1 << 10);
        return [$"{name}:{bytes}", $"{name}_human:{(double)bytes / factor:0.##}{unit}"];
    }
}
