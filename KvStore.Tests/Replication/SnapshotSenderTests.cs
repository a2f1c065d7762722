using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Replication;

/// <summary>Tests how the reads of a snapshot's chunks are shared between worker threads and the loop.</summary>
public sealed class SnapshotSenderTests : IDisposable
{
    private const int KeyCount = 5;

    private readonly Queue<(Action Work, Action Continuation)> _jobs = new();
    private readonly List<InstallSnapshot> _sent = [];
    private readonly SnapshotSender _sender;

    public SnapshotSenderTests()
    {
        var cluster = new Scenario();
        for (var i = 0; i < KeyCount; i++)
        {
            cluster.Write("leader", key: $"key {i}");
        }

        cluster.Wait(2);
        var reader = cluster.World.GetMachine("leader").Store!.OpenSnapshot(chunkBytes: 1);
        _sender = new SnapshotSender(
            reader, estimatedBytes: 0, (work, continuation) => _jobs.Enqueue((work, continuation)), _sent.Add);
    }

    public void Dispose() => _sender.Dispose();

    [Fact]
    public void All_requested_chunks_are_read_while_the_loop_is_busy()
    {
        Request(firstNumber: 0, count: 3);

        RunWorkersAndThenLoop();

        Assert.Equal([0, 1, 2], _sent.Select(message => message.ChunkNumber));
        Assert.Equal([0, 1, 2], _sent.Select(message => ((SnapshotChunk)message.Payload!).Number));
    }

    [Fact]
    public void Reads_resume_with_the_next_request_and_stop_after_the_last_chunk()
    {
        Request(firstNumber: 0, count: 1);
        RunWorkersAndThenLoop();

        Request(firstNumber: 1, count: 100);
        RunWorkersAndThenLoop();

        Assert.InRange(_sent.Count, KeyCount, 100);
        Assert.Same(_sent[^1], Assert.Single(_sent, message => message.IsLast));
    }

    [Fact]
    public void Unconfirmed_chunks_are_sent_again_without_another_read()
    {
        Request(firstNumber: 0, count: 3);
        RunWorkersAndThenLoop();
        _sender.Confirm(chunkCount: 1);

        Request(firstNumber: 1, count: 2);

        Assert.Empty(_jobs);
        Assert.Equal([0, 1, 2, 1, 2], _sent.Select(message => ((SnapshotChunk)message.Payload!).Number));
        Assert.Equal(((SnapshotChunk)_sent[0].Payload!).CalculateSize(), _sender.Progress.ReceivedBytes);
    }

    private void Request(int firstNumber, int count)
    {
        foreach (var number in Enumerable.Range(firstNumber, count))
        {
            _sender.Send(new SendRequest.Chunk("peer", new InstallSnapshot(1, number, Terms: null, Config: null)));
        }
    }

    private void RunWorkersAndThenLoop()
    {
        var continuations = new List<Action>();
        while (_jobs.TryDequeue(out var job))
        {
            Assert.Empty(_jobs); // One read at a time.
            job.Work();
            continuations.Add(job.Continuation);
        }

        continuations.ForEach(continuation => continuation());
    }
}
