using System.Runtime.InteropServices;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>Builds the reply to <c>INFO</c>, with the field names of Redis that dashboards and tools expect.</summary>
internal sealed class InfoReport(
    CommandQueue commands,
    WriteStatistics writes,
    DiskQuota diskQuota,
    DirectorySize directorySize,
    Volume dataVolume,
    Alarms alarms,
    TimeProvider time) : IInfoReport
{
    private const int Steps = 200; // Besides those for the clients.
    private const int ClientsPerStep = 4;

    // On the reader endpoint, these differ from one connection to the next. Clients and Stats always name their node.
    private static readonly string[] SectionsOfNode =
        ["Memory", "Cache", "Disk", "Persistence", "CPU", "Commandstats", "Errorstats", "Latencystats"];

    private readonly long _startedAt = time.GetTimestamp();
    private readonly long _startupBytes = Environment.WorkingSet;

    public string Format(Transaction txn, IReadOnlySet<string> requested, RedisConnection connection)
    {
        txn.Budget.Steps += Steps + (connection.Server.Connections.Count / ClientsPerStep);
        var includesAll = requested.Contains("all") || requested.Contains("everything");
        var includesDefaults = requested.Count == 0 || requested.Contains("default");
        var text = new StringBuilder();
        AppendSection("Server", server => GetServerSection(server, connection));
        AppendSection("Clients", GetClientsSection);
        AppendSection("Memory", server => GetMemorySection(server, txn.GetEvictionGroup()));
        AppendSection("Cache", GetCacheSection);
        AppendSection("Disk", server => GetDiskSection().Concat(GetDatabaseSizes(server.Store.State)));
        AppendSection("Persistence", GetPersistenceSection);
        AppendSection("Stats", server => GetStatsSection(server).Prepend($"stats_of_node:{server.Options.NodeId}"));
        AppendSection("Replication", _ => ReplicationView.GetInfoSection(connection));
        AppendSection("CPU", _ => GetCpuSection());
        AppendSection("Commandstats", GetCommandStatsSection, isDefault: false);
        AppendSection("Errorstats", GetErrorStatsSection);
        AppendSection("Latencystats", GetLatencyStatsSection, isDefault: false);
        AppendSection("Cluster", server => [$"cluster_enabled:{(server.Shards is null ? 0 : 1)}"]);
        AppendSection("Keyspace", _ => GetKeyspaceSection(txn));
        if (requested.Contains("keysizes"))
        {
            // It reads all keys, and monitoring tools send INFO ALL every few seconds.
            AppendSection("Keysizes", _ => KeySizesSection.GetLines(txn));
        }

        return text.ToString();

        void AppendSection(string name, Func<RedisServer, IEnumerable<string>> getLines, bool isDefault = true)
        {
            if (!includesAll && !(isDefault && includesDefaults) && !requested.Contains(name.ToLowerInvariant()))
            {
                return;
            }

            text.Append(text.Length > 0 ? "\r\n# " : "# ").Append(name).Append("\r\n");
            if (connection.IsReader && SectionsOfNode.Contains(name))
            {
                text.Append(name.ToLowerInvariant()).Append($"_of_node:{connection.Server.Options.NodeId}\r\n");
            }

            foreach (var line in getLines(connection.Server).Where(line => line.Length > 0))
            {
                text.Append(line).Append("\r\n");
            }
        }
    }

    /// <summary>Returns the lines of the Keyspace section: one for each database that has keys.</summary>
    public static List<string> GetKeyspaceSection(Transaction txn)
    {
        var lines = new List<string>();
        var selected = txn.Database;
        for (var database = 0; database < DatabaseCatalog.DatabaseCount; database++)
        {
            txn.Select(database);
            if (txn.Keyspace.Count() is { Keys: > 0 } counts)
            {
                lines.Add(FormatKeyspaceLine(txn, counts));
            }
        }

        txn.Select(selected);
        return lines;
    }

    private static string FormatKeyspaceLine(Transaction txn, KeyCounts counts)
    {
        var averageTtlMs = counts.KeysWithExpiry == 0
            ? 0
            : Int128.Max(0, (counts.ExpirySumMs / counts.KeysWithExpiry) - txn.StartTimeMs);
        return $"db{txn.Database}:keys={counts.Keys},expires={counts.KeysWithExpiry},avg_ttl={averageTtlMs},"
            + $"subexpiry={counts.HashesWithFieldExpiry}";
    }

    // Tools compare used_memory with maxmemory, so under a limit it is the size that the limit applies to.
    private IEnumerable<string> GetMemorySection(RedisServer server, EvictionGroup group)
    {
        using var process = Process.GetCurrentProcess();
        var datasetBytes = server.Store.State.CacheUsage.UsedBytes;
        var limitedBytes = server.Store.State.GetTotals(group.Databases).SizeBytes;
        return
        [
            .. FormatSize("used_memory", group.MaxBytes > 0 ? limitedBytes : process.WorkingSet64),
            .. FormatSize("used_memory_rss", process.WorkingSet64),
            .. FormatSize("used_memory_peak", process.PeakWorkingSet64),
            $"used_memory_overhead:{Math.Max(process.WorkingSet64 - datasetBytes, 0)}",
            $"used_memory_startup:{_startupBytes}",
            $"used_memory_dataset:{datasetBytes}",
            .. FormatSize("total_system_memory", GC.GetGCMemoryInfo().TotalAvailableMemoryBytes),
            .. group.MaxBytes > 0 ? FormatSize("maxmemory", group.MaxBytes) : ["maxmemory:0", "maxmemory_human:0B"],
            $"maxmemory_policy:{group.Policy.Name}",
            $"maxmemory_clients:{server.Memory.LimitBytes}",
            $"mem_clients_normal:{server.Memory.UsedBytes}",
            "mem_fragmentation_ratio:1.00",
        ];
    }

    private static IEnumerable<string> GetCpuSection()
    {
        var usage = Environment.CpuUsage;
        return
        [
            $"used_cpu_sys:{usage.PrivilegedTime.TotalSeconds:0.000000}",
            $"used_cpu_user:{usage.UserTime.TotalSeconds:0.000000}",
            "used_cpu_sys_children:0.000000",
            "used_cpu_user_children:0.000000",
        ];
    }

    private static IEnumerable<string> FormatSize(string name, long bytes)
    {
        var (unit, unitBytes) = bytes switch
        {
            >= 1 << 30 => ("G", 1 << 30),
            >= 1 << 20 => ("M", 1 << 20),
            _ => ("K", 1 << 10),
        };
        return [$"{name}:{bytes}", $"{name}_human:{(double)bytes / unitBytes:0.##}{unit}"];
    }

    private IEnumerable<string> GetServerSection(RedisServer server, RedisConnection connection)
    {
        var uptime = time.GetElapsedTime(_startedAt);
        return
        [
            $"redis_version:{Reply.RedisVersion}",
            "server_name:kvstore",
            $"redis_mode:{(connection.Calls.IsSentinelClient == true ? "sentinel" : server.Mode)}",

            // StackExchange.Redis selects a database in a cluster only if the server is Valkey.
            server.Shards is null ? "" : "valkey_version:9.0.0",
            $"os:{RuntimeInformation.OSDescription}",
            "arch_bits:64",
            $"node_id:{server.Options.NodeId}",
            $"process_id:{Environment.ProcessId}",
            $"run_id:{server.Status.StoreId}",
            $"tcp_port:{server.Addresses.RedisPort}",
            $"uptime_in_seconds:{uptime.TotalSeconds:0}",
            $"uptime_in_days:{uptime.Days}",
            $"availability_zone:{connection.Zone}",
        ];
    }

    private IEnumerable<string> GetClientsSection(RedisServer server)
    {
        var connections = server.LiveConnections.ToList();
        var pausedCount = server.Pause.HeldWriteCount + connections.Count(connection => connection.IsPaused);
        return
        [
            $"clients_of_node:{server.Options.NodeId}",
            $"connected_clients:{connections.Count}",
            $"maxclients:{server.Admission.MaxClients}",
            $"client_recent_max_input_buffer:{GetMaxBytes(MemoryUse.Input, MemoryUse.ReadAhead, MemoryUse.Request)}",
            $"client_recent_max_output_buffer:{GetMaxBytes(MemoryUse.Output, MemoryUse.Messages)}",
            $"blocked_clients:{commands.Blocked.Count + server.BlockedReads.Count + pausedCount}",
            $"tracking_clients:{connections.Count(connection => connection.Tracking is not null)}",
            $"pubsub_clients:{connections.Count(connection => connection.IsSubscribed)}",
        ];

        long GetMaxBytes(params MemoryUse[] uses) =>
            connections.Select(connection => uses.Sum(connection.Account.GetBytes)).DefaultIfEmpty().Max();
    }

    // Redis has no such section. These evictions only drop a copy of what is on disk, unlike evicted_keys.
    private static IEnumerable<string> GetCacheSection(RedisServer server)
    {
        var cache = server.Store.State.CacheUsage;
        return
        [
            .. FormatSize("cache_budget", cache.BudgetBytes),
            .. FormatSize("cache_used", cache.UsedBytes),
            .. FormatSize("cache_used_blocks", cache.Engine.BlockCacheBytes),
            .. FormatSize("cache_used_memtables", cache.Engine.MemtableBytes),
            .. FormatSize("cache_used_table_readers", cache.Engine.TableReaderBytes),
            $"cache_hits:{cache.Hits}",
            $"cache_misses:{cache.Misses}",
            $"cache_evictions:{cache.Evictions}",
        ];
    }

    private static IEnumerable<string> GetDatabaseSizes(StateMachine state) =>
        from database in DatabaseSizes.List(state)
        where database.SizeBytes > 0 || !database.IsShared
        select $"size_db{database.Database}:bytes={database.SizeBytes},maxmemory={database.MaxBytes},"
            + $"policy={database.Policy},shared={(database.IsShared ? 1 : 0)}";

    // Redis has no such section.
    private IEnumerable<string> GetDiskSection()
    {
        var quota = diskQuota.Status;
        var volume = dataVolume.Measure();
        return
        [
            .. FormatSize("quota_used", quota.UsedBytes),
            .. FormatSize("quota_limit", quota.LimitBytes),
            .. FormatSize("disk_used", directorySize.GetBytes()),
            .. FormatSize("disk_capacity", volume.CapacityBytes),
            .. FormatSize("disk_available", volume.AvailableBytes),
            $"quota_exceeded:{(alarms.IsActive(AlarmKind.Quota) ? 1 : 0)}",
            $"quota_rejections:{diskQuota.RejectionCount}",
        ];
    }

    // Every write is on disk before it is acknowledged, so there are never unsaved changes.
    private static IEnumerable<string> GetPersistenceSection(RedisServer server) =>
    [
        "loading:0",
        "rdb_changes_since_last_save:0",
        "rdb_bgsave_in_progress:0",
        $"rdb_last_save_time:{server.Clock.UnixNowMs / 1000}",
        "rdb_last_bgsave_status:ok",
        "aof_enabled:1",
        "aof_rewrite_in_progress:0",
        "aof_last_bgrewrite_status:ok",
        "aof_last_write_status:ok",
    ];

    private IEnumerable<string> GetStatsSection(RedisServer server)
    {
        var statistics = server.Statistics;
        var tracked = server.Tracking.Count();
        var rates = statistics.Rates;
        return
        [
            $"total_connections_received:{statistics[Counter.Connections]}",
            $"total_commands_processed:{statistics.GetTotalCalls()}",
            $"instantaneous_ops_per_sec:{rates.Calls}",
            $"total_net_input_bytes:{statistics[Counter.BytesIn]}",
            $"total_net_output_bytes:{statistics[Counter.BytesOut]}",
            $"instantaneous_input_kbps:{rates.BytesIn / 1024.0:0.00}",
            $"instantaneous_output_kbps:{rates.BytesOut / 1024.0:0.00}",
            $"rejected_connections:{statistics[Counter.RejectedConnections]}",
            $"expired_keys:{server.Store.State.ExpiredKeyCount}",
            $"evicted_keys:{server.Store.State.EvictedKeyCount}",
            $"evicted_clients:{server.Memory.EvictionCount}",
            $"keyspace_hits:{statistics[Counter.KeyspaceHits]}",
            $"keyspace_misses:{statistics[Counter.KeyspaceMisses]}",
            $"pubsub_channels:{server.PubSub.GetActiveNames(ChannelKind.Plain).Count}",
            $"pubsub_patterns:{server.PubSub.GetActiveNames(ChannelKind.Pattern).Count}",
            $"pubsubshard_channels:{server.PubSub.GetActiveNames(ChannelKind.Sharded).Count}",
            "latest_fork_usec:0",
            $"tracking_total_keys:{tracked.Keys}",
            $"tracking_total_items:{tracked.Registrations}",
            $"tracking_total_prefixes:{tracked.Prefixes}",
            $"total_reads_processed:{statistics[Counter.Reads]}",
            $"total_writes_processed:{statistics[Counter.Writes]}",
            $"total_error_replies:{statistics.Errors.Sum(error => error.Value)}",
            $"total_write_executions:{server.Executor.WriteExecutions}",
            $"total_write_reexecutions:{server.Executor.WriteReexecutions}",
            $"total_client_writes:{writes.LoggedCount}",
            $"total_completed_writes:{writes.WriteCount}",
            $"leader_term:{server.Status.Term}",
            $"total_sentinel_lookups:{statistics[Counter.SentinelLookups]}",
        ];
    }

    private IEnumerable<string> GetCommandStatsSection(RedisServer server)
    {
        foreach (var (command, calls, ticks, rejected, failed) in server.Statistics.GetCommandCalls())
        {
            var microseconds = time.GetElapsedTime(0, ticks).TotalMicroseconds;
            yield return $"cmdstat_{command.Name}:calls={calls},usec={microseconds:0},"
                + $"usec_per_call={microseconds / Math.Max(calls, 1):0.00},"
                + $"rejected_calls={rejected},failed_calls={failed}";
        }
    }

    private static IEnumerable<string> GetLatencyStatsSection(RedisServer server)
    {
        foreach (var (command, histogram) in server.Statistics.GetLatencies())
        {
            yield return $"latency_percentiles_usec_{command.Name}:p50={histogram.GetPercentile(50):0.000},"
                + $"p99={histogram.GetPercentile(99):0.000},p99.9={histogram.GetPercentile(99.9):0.000}";
        }
    }

    private static IEnumerable<string> GetErrorStatsSection(RedisServer server) =>
        server.Statistics.Errors.Select(error => $"errorstat_{error.Key}:count={error.Value}");
}
