using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Integrity;
using KvStore.Node.Peers;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Storage;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Node;

/// <summary>
/// Runs the code of a candidate and a leader ahead of time. A follower has never run it, and would otherwise compile
/// hundreds of methods during a failover, while clients wait. Nothing here touches the node, its disk or the network.
/// </summary>
internal sealed class FailoverWarmUp
{
    private static readonly string[] NodeIds = ["a", "b", "c"];
    private static readonly TimeSpan StepTime = TimeSpan.FromMilliseconds(100);

    private readonly Dictionary<string, Replica> _replicas = [];
    private readonly SteppedTime _time = new();

    private FailoverWarmUp()
    {
        foreach (var id in NodeIds)
        {
            var options = new ReplicaOptions { NodeId = id, Nodes = NodeIds, PreferredLeader = "", MaxDelayMs = 0 };
            var random = new Random(_replicas.Count);
            var store = NodeStore.OpenPlaceholder(id, random);
            var host = new InMemoryHost(id, _replicas);
            _replicas[id] = new Replica(
                options, store, new StoreHealth(options), host, host, _time, random, NullLogger.Instance);
            foreach (var peer in NodeIds.Except([id]))
            {
                _replicas[id].Post(replica => replica.SetConnected(peer, isConnected: true, FormatVersions.Latest));
            }
        }
    }

    /// <summary>
    /// Lets three replicas in memory elect a leader, which hands over to a second, which is lost. Each leader is given
    /// a write.
    /// </summary>
    /// <returns>The results of the three writes.</returns>
    public static WriteResult?[] Run()
    {
        // The first session checks a password, which loads the system's cryptographic library.
        _ = new User(User.DefaultName, ByteString.Empty).AcceptsPassword([]);

        // A new leader's first command is slow enough for the slow log, and its client would wait for the serializer.
        PeerQueries.WarmUp(new CommandLogEntry(default, "", 0, 0, 0, 0, [[]], "", "", ProxyEndpoint.Primary));

        var cluster = new FailoverWarmUp();
        var (first, firstResult) = cluster.WriteAfter(steps: 5);
        first.Post(static replica => replica.Resign());
        var (second, secondResult) = cluster.WriteAfter(steps: 15);
        cluster._replicas.Remove(second.Raft.LeaderId!);
        var (_, thirdResult) = cluster.WriteAfter(steps: 20);
        return [firstResult, secondResult, thirdResult];
    }

    private (Replica Leader, WriteResult? Result) WriteAfter(int steps)
    {
        RunSteps(steps);
        var leader = _replicas.Values.MaxBy(static replica => replica.Raft.Role == Role.Leader)!;
        var key = "key"u8.ToArray();
        var write = new PendingCommand(key, _time.GetTimestamp())
        {
            Execute = txn => txn.SetString(key, key, expiresAtMs: 0),
            RequiresCommit = true,
        };
        leader.Writes.Queue.Submit(write);
        RunSteps(5);
        return (leader, write.Result);
    }

    private void RunSteps(int count)
    {
        for (var i = 0; i < count; i++)
        {
            _time.Elapsed += StepTime;
            foreach (var replica in _replicas.Values)
            {
                replica.RunIteration();
            }
        }
    }

    private sealed class SteppedTime : TimeProvider
    {
        public TimeSpan Elapsed { get; set; }

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => Elapsed.Ticks;

        public override DateTimeOffset GetUtcNow() => DateTimeOffset.UnixEpoch + Elapsed;
    }

    /// <summary>Delivers one replica's messages through the codec, and runs its work on the calling thread.</summary>
    private sealed class InMemoryHost(string nodeId, Dictionary<string, Replica> replicas)
        : IPeerNetwork, INodeThreads
    {
        public void Send(string to, Message message)
        {
            var frame = new ArrayBufferWriter<byte>();
            MessageCodec.Write(message, frame);
            var received = new ReadOnlySequence<byte>(frame.WrittenMemory);
            if (MessageCodec.TryRead(ref received, out var decoded))
            {
                replicas.GetValueOrDefault(to)?.Post(replica => replica.Receive(nodeId, decoded!));
            }
        }

        public void SendNow(string to, Message message) => Send(to, message);

        public void SendBuffered()
        {
        }

        public void SetPeers(IReadOnlyList<Member> peers)
        {
        }

        public void DisconnectPeers()
        {
        }

        public TimeSpan? GetSilence(string peer) => null;

        public string? GetHandshakeError(string peer) => null;

        public void DispatchCompletions(CompletionBatch completions) => completions.Execute();

        public void Dispatch(IThreadPoolWorkItem work) => work.Execute();

        public Task RunOnWorkerAsync(Action work, bool isLongRunning)
        {
            work();
            return Task.CompletedTask;
        }

        public void Wake()
        {
        }
    }
}
