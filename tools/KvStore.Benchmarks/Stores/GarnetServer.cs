using System.Net.Sockets;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks.Stores;

/// <summary>
/// One Garnet server without replicas, because Garnet has no <c>WAIT</c> with which a write could wait for them. It
/// writes its append-only file (AOF) before it replies, with <c>O_DIRECT</c> but without an fsync.
/// </summary>
internal sealed class GarnetServer(string name) : LocalCluster(name, followers: 0)
{
    protected override ServerProcess StartNode(int index, string directory)
    {
        string[] command =
        [
            "garnet-server",
            "--bind", "127.0.0.1",
            "--port", $"{Nodes[index].Port}",
            "--memory", "2g",
            "--index", "128m",
            "--aof",
            "--aof-commit-wait",
            "--lua",
            "--lua-transaction-mode",

            // The default device needs libaio, and crashes the server on the first write if that is not installed.
            "--device-type", "RandomAccess",

            // Each connection blocks a thread while it waits for a commit, which starves a thread pool of default size.
            "--minthreads", "128",
        ];
        return new ServerProcess(directory, command, ("DOTNET_GCHeapHardLimit", $"{4L << 30:x}"));
    }

    protected override async Task<bool> IsSynchronizedAsync(CancellationToken cancellationToken)
    {
        using var client = new TcpClient();
        await client.ConnectAsync(Nodes[0], cancellationToken);
        return true;
    }
}
