using System.Runtime.ExceptionServices;
using KvStore.Node.Execution;
using KvStore.Node.Integrity;
using KvStore.Node.Runtime;

namespace KvStore.Node.Replication;

/// <summary>
/// What waits for the next iteration of a <see cref="Replica"/>, besides commands: the actions that other threads have
/// posted, and the peers' messages. Members must be used on the loop unless they are documented as thread-safe.
/// </summary>
internal sealed class ReplicaInbox(INodeThreads threads, StoreHealth health, ClusterTime clock)
{
    // A backlog of posted actions must not keep the leader from sending heartbeats.
    private static readonly TimeSpan MaxPostedActionTime = TimeSpan.FromMilliseconds(100);

    private readonly ConcurrentQueue<Action<Replica>> _posted = new();
    private readonly List<RaftInput> _raftInputs = [];

    public bool HasPostedActions => !_posted.IsEmpty;

    /// <inheritdoc cref="Replica.Post"/>
    public void Post(Action<Replica> action)
    {
        _posted.Enqueue(action);
        threads.Wake();
    }

    /// <summary>
    /// Runs disk work on the thread pool, and then its continuation on the loop unless the replica has halted. A
    /// failure is rethrown on the loop, which handles it like one of its own. Thread-safe.
    /// </summary>
    public void RunOnWorker(Action work, Action continuation)
    {
        _ = threads.RunOnWorkerAsync(Run, isLongRunning: false);

        void Run()
        {
            try
            {
                work();
                Post(Continue);
            }
            catch (Exception e)
            {
                Post(_ => ExceptionDispatchInfo.Throw(e));
            }
        }

        void Continue(Replica replica)
        {
            if (health.Failure is null)
            {
                continuation();
            }
        }
    }

    /// <summary>Runs the posted actions, oldest first, until this iteration's time for them is used up.</summary>
    public void RunPostedActions(Replica replica)
    {
        var deadline = clock.Elapsed + MaxPostedActionTime;
        while (clock.Elapsed < deadline && _posted.TryDequeue(out var action))
        {
            action(replica);
        }
    }

    public void AddMessage(string from, Message message) => _raftInputs.Add(new RaftInput(from, message));

    public void AddConnectionChange(string peer, bool isConnected, int? format, string? url, string? zone) =>
        _raftInputs.Add(new RaftInput(peer, Message: null, isConnected, format, url, zone));

    /// <summary>Delivers the messages and the changes of connections, in the order of their arrival.</summary>
    public void DeliverMessages(Replica replica)
    {
        foreach (var (peer, message, isConnected, format, url, zone) in _raftInputs)
        {
            switch (message)
            {
                case null:
                    replica.RaftNode.SetConnected(peer, isConnected, format, url, zone);
                    break;
                case ReadIndexRequest request:
                    replica.ReadIndexServer.Receive(peer, request);
                    break;
                case ReadIndexResponse response:
                    replica.ReadIndexes.Receive(peer, response);
                    break;
                case ScrubMessage scrub:
                    replica.Comparison.Receive(peer, scrub);
                    break;
                case FitnessReport report:
                    replica.Policies.Fitness.Receive(peer, report);
                    break;
                default:
                    replica.RaftNode.Step(peer, message);
                    break;
            }
        }

        _raftInputs.Clear();
    }

    public void DiscardMessages() => _raftInputs.Clear();

    /// <summary>A peer's message or, without one, a change of the connection to the peer.</summary>
    private readonly record struct RaftInput(
        string Peer,
        Message? Message,
        bool IsConnected = false,
        int? Format = null,
        string? Url = null,
        string? Zone = null);
}
