using KvStore.Node.Transport;
using KvStore.ServiceDefaults.Configuration;

namespace KvStore.Node.Replication;

/// <summary>
/// What the node's loop hands out: messages to the other nodes, answers to clients, and work to threads that may take
/// long.
/// </summary>
internal sealed class LoopOutput(IEnumerable<NodeAddress> others, LoopSignal signal, SocketThreads threads)
    : IReplicaOutput, IDisposable
{
    private const int DiskReadsMax = 16;
    private const int LongMax = 3;

    private readonly SemaphoreSlim _diskReads = new(DiskReadsMax);
    private readonly SemaphoreSlim _long = new(LongMax);

    /// <summary>The other nodes, by their names.</summary>
    public Dictionary<string, RemoteNode> Peers { get; } =
        others.ToDictionary(node => node.Id, node => new RemoteNode(node));

    public void Send(string to, Message message) => Peers[to].Connection?.Send(message);

    public void Flush()
    {
        foreach (var peer in Peers.Values)
        {
            peer.Connection?.Flush();
        }
    }

    public string? GetRefusal(string peer) =>
        Peers[peer] is { IsRefused: true, Connection: null } refused ? refused.ConnectionError : null;

    public void DispatchCompletions(CompletionBatch answers)
    {
        if (answers.CanRunInline)
        {
            answers.Execute(); // To a client that is alone, a change of threads would be a tenth of its wait.
        }
        else
        {
            threads.Post(answers); // One change for all of them, while this thread goes on.
        }
    }

    public void Wake() => signal.Wake();

    // A few at once, since the pool has everybody's replies to send. What takes long has threads of its own.
    public async Task RunOnWorkerAsync(Action work, bool isLongRunning)
    {
        var (places, options) = isLongRunning
            ? (_long, TaskCreationOptions.LongRunning)
            : (_diskReads, TaskCreationOptions.None);
        await places.WaitAsync();
        try
        {
            await Task.Factory.StartNew(work, CancellationToken.None, options, TaskScheduler.Default);
        }
        finally
        {
            places.Release();
        }
    }

    /// <summary>
    /// Lets a thread of the pool read the disk where it is, as one of those few. Others get no place; nobody waits.
    /// </summary>
    public DiskReadPermit TryAcquireDiskReadPermit() =>
        new(Thread.CurrentThread.IsThreadPoolThread && _diskReads.Wait(0) ? _diskReads : null);

    /// <summary>Waits for what still runs elsewhere, which may be reading the disk, and begins nothing more.</summary>
    public void Dispose()
    {
        for (var i = 0; i < DiskReadsMax + LongMax; i++)
        {
            (i < LongMax ? _long : _diskReads).Wait();
        }

        _long.Dispose();
        _diskReads.Dispose();
    }
}

/// <summary>A place among those who may wait for the disk, until it is disposed.</summary>
/// <param name="places">Where it was taken; null for none.</param>
internal readonly struct DiskReadPermit(SemaphoreSlim? places) : IDisposable
{
    public bool IsAcquired => places is not null;

    public void Dispose() => places?.Release();
}
