using System.Net;
using System.Net.Sockets;

namespace KvStore.Analysis.Common;

/// <summary>Redis or Valkey, with an append-only file that is fsynced before anything is answered.</summary>
internal sealed class RedisReplicationGroup(string program, string name, int followers) : LocalCluster(name, followers)
{
    protected override ServerProcess StartNode(int number, string folder) => new(
        folder,
        [
            program, "--bind", "127.0.0.1", "--port", $"{Nodes[number].Port}",
            "--save", "", "--appendonly", "yes", "--appendfsync", "always",
            "--repl-diskless-sync-delay", "0", "--enable-debug-command", "local",
            .. number == 0 ? Array.Empty<string>() : ["--replicaof", "127.0.0.1", $"{Nodes[0].Port}"],
        ]);

    protected override async Task<bool> IsInStepAsync(CancellationToken cancellationToken)
    {
        var answers = await Task.WhenAll(Nodes.Select(node => AskAsync(node, "INFO", cancellationToken)));
        // After its first synchronization a replica rewrites its append-only file, and fsyncs nothing until that is
        // done.
        return answers[0].Split("state=online").Length == Nodes.Count
            && answers.All(answer =>
                answer.Contains("aof_rewrite_in_progress:0") && answer.Contains("aof_rewrite_scheduled:0"));
    }

    protected override Task<string> DigestAsync(IPEndPoint node, CancellationToken cancellationToken) =>
        AskAsync(node, "DEBUG DIGEST", cancellationToken);

    private static async Task<string> AskAsync(IPEndPoint node, string command, CancellationToken cancellationToken)
    {
        using var client = new TcpClient();
        await client.ConnectAsync(node, cancellationToken);
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"{command}\r\nQUIT\r\n"), cancellationToken);
        using var reader = new StreamReader(client.GetStream(), Encoding.ASCII);
        return (await reader.ReadToEndAsync(cancellationToken)).Replace("+OK\r\n", "").Trim().TrimStart('+');
    }
}
