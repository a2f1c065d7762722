using KvStore.Node.Replication;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// The clients that have asked for a read index during one turn of a socket thread. They wait and resume together, so
/// that they cost one request and one thread switch, and their replies leave in one packet.
/// </summary>
internal sealed class ReadIndexGroup(ReadIndexClient indexes, Poller poller) : IThreadPoolWorkItem
{
    private readonly List<TaskCompletionSource<ReadIndex?>> _clients = [];
    private ReadIndex? _index;

    [field: ThreadStatic]
    private static ReadIndexGroup? Open { get; set; }

    /// <summary>Adds a client to the calling socket thread's group.</summary>
    /// <returns>The index, or null if there is none. The continuation runs on this thread.</returns>
    public static Task<ReadIndex?> JoinAsync(ReadIndexClient indexes, Poller poller)
    {
        if (Open is null)
        {
            Open = new ReadIndexGroup(indexes, poller);
            poller.Post(Open);
        }

        var client = new TaskCompletionSource<ReadIndex?>();
        Open._clients.Add(client);
        return client.Task;
    }

    /// <summary>Runs twice: at the end of the turn, and when the index has been reached.</summary>
    public void Execute()
    {
        if (Open == this)
        {
            Open = null;
            indexes.Request(ReadIndexKind.Lease, OnCompleted, sendsNow: true, clientCount: _clients.Count);
            return;
        }

        foreach (var client in _clients)
        {
            client.SetResult(_index);
        }
    }

    private void OnCompleted(ReadOutcome outcome, ReadIndex? index)
    {
        _index = index;
        poller.Post(this);
    }
}
