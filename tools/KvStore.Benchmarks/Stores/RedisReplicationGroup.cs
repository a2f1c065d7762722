using System.Net;
using System.Net.Sockets;
using System.Text.RegularExpressions;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks.Stores;

/// <summary>A Redis or Valkey primary with its replicas.</summary>
internal sealed class RedisReplicationGroup(string program, string name, int followers)
    : LocalCluster(name, followers), IExpandableCluster
{
    /// <summary>The options with which a server fsyncs its append-only file (AOF) before it replies.</summary>
    public static IReadOnlyList<string> DurableOptions { get; } =
    [
        "--appendonly", "yes",
        "--appendfsync", "always",
        "--repl-diskless-sync-delay", "0",
        "--client-output-buffer-limit", "replica 0 0 0", // A replica that lags is not disconnected.
    ];

    /// <summary>The command-line options that differ from Redis's defaults. Snapshots are always off.</summary>
    public IReadOnlyList<string> Options { get; init; } = DurableOptions;

    /// <summary>Runs an inline command on a new connection, which <c>QUIT</c> closes after the reply.</summary>
    public static async Task<string> ExecuteAsync(IPEndPoint node, string command, CancellationToken cancellationToken)
    {
        using var client = new TcpClient();
        await client.ConnectAsync(node, cancellationToken);
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"{command}\r\nQUIT\r\n"), cancellationToken);
        using var reader = new StreamReader(client.GetStream(), Encoding.ASCII);
        var replies = await reader.ReadToEndAsync(cancellationToken);
        return replies.Replace("+OK\r\n", "").Trim().TrimStart('+');
    }

    public Task PingAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        ExecuteAsync(node, "PING", cancellationToken);

    public Task AddAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        ExecuteAsync(node, $"REPLICAOF 127.0.0.1 {Nodes[0].Port}", cancellationToken);

    public async Task<bool> HasJoinedAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        (await ExecuteAsync(node, "INFO replication", cancellationToken)).Contains("master_link_status:up");

    public Task RemoveAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        ExecuteAsync(node, "REPLICAOF NO ONE", cancellationToken);

    protected override ServerProcess StartNode(int index, string directory)
    {
        var isReplica = index > 0 && index < InitialNodeCount;
        string[] replicaOptions = isReplica ? ["--replicaof", "127.0.0.1", $"{Nodes[0].Port}"] : [];
        string[] command =
        [
            program,
            "--bind", "127.0.0.1",
            "--port", $"{Nodes[index].Port}",
            "--save", "",
            "--enable-debug-command", "local",
            .. Options,
            .. replicaOptions,
        ];
        return new ServerProcess(directory, command);
    }

    protected override async Task<bool> IsSynchronizedAsync(CancellationToken cancellationToken)
    {
        var infos = await Task.WhenAll(Nodes.Select(node => ExecuteAsync(node, "INFO", cancellationToken)));
        var onlineReplicas = infos[0].AsSpan().Count("state=online");
        var offsets = infos.Select(info => Regex.Match(info, @"master_repl_offset:\d+").Value);

        // After its initial sync a replica rewrites its AOF, and it does not fsync until the rewrite has finished.
        return onlineReplicas == Nodes.Count - 1
            && offsets.Distinct().Count() == 1
            && infos.All(info => info.Contains("aof_rewrite_in_progress:0"))
            && infos.All(info => info.Contains("aof_rewrite_scheduled:0"));
    }

    protected override Task<string> GetDigestAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        ExecuteAsync(node, "DEBUG DIGEST", cancellationToken);
}
