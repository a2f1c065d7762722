using System.Buffers;
using System.Text.Json;
using Google.Protobuf;
using KvStore.Node.Integrity;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Fuzz;

/// <summary>Feeds frames to a peer connection whole and in pieces.</summary>
/// <remarks>The messages go no further, because Raft trusts what an authenticated peer says.</remarks>
internal sealed class PeerMessageTarget : FuzzTarget
{
    private static readonly byte[][] Frames = CreateFrames();

    // The first fragment of a batch of publications allocates the whole batch, in each of the two runs.
    protected override long MaxAllocatedBytes => base.MaxAllocatedBytes + (4L * Limits.MaxRequestBytes);

    protected override async Task<bool> RunAsync(Random random)
    {
        var sent = random.MutateFrames(random.GetItems(Frames, 3));

        var whole = await ReceiveAsync([sent]);
        var split = await ReceiveAsync(random.Split(sent));

        Assert.Equal(whole.Messages, split.Messages);
        Assert.Equal(whole.IsAccepted, split.IsAccepted);
        return whole.IsAccepted;
    }

    private static byte[][] CreateFrames()
    {
        var config = new ClusterConfig("c", new ClusterSettings(1, 0, 0, "a"), [new Member("a", "s", "http://a")]);
        var entries = new EntriesPayload { Batch = new EntryBatch { Entries = { new Entry() } }.ToByteString() };
        var publication = new PublicationMessage(new(PublicationKind.Plain, "news"u8.ToArray(), "hi"u8.ToArray()));
        var batch = Encode(publication);
        Message[] messages =
        [
            new PreVote(new LogPosition(2, 9), 11),
            new RequestVote(new LogPosition(2, 9), config),
            new Probe([new TermStart(3, 7)], 9, 1, HasMajority: true, config),
            new AppendEntries(7, 1, null, null, [3]) { VisibleIndexes = [4, 6], Payload = entries },
            new AppendEntries(7, 1, [new TermStart(3, 7)], [new ConfigEntry(7, config)], null) { Payload = entries },
            new AppendResponse(8, 5, [7, 8]),
            new InstallSnapshot(9, 0, [new TermStart(3, 7)], config) { Payload = new SnapshotChunk { Index = 9 } },
            new HashRequest(1, 9, [1, 2], 100),
            new TimeoutNow { Change = LeaderChange.Unknown },
            new FitnessReport(SyncMs: 0.5, QuorumSyncMs: 2, ReachedCount: 3, IsVoter: true) { DiskWaitMs = 250 },
            new ReadIndexRequest(42, ReadIndexKind.Quorum) { Accesses = [1, ulong.MaxValue] },
            new ReadIndexRequest(42, ReadIndexKind.Scripts) { Scripts = [new("ab", [1, 2], IsEvictable: true)] },
            new ReadIndexResponse(42) { CommitIndex = 8, TimeUs = 100_000, LastIndex = 9, SafeTimeMs = 99 },
            publication,
            new PublicationFragment(batch.Length, AcknowledgedBytes: 0, batch),
            new PublicationFragment(2 * batch.Length, AcknowledgedBytes: 0, batch),
        ];
        return [new byte[sizeof(int)], .. messages.Select(message => Encode(message with { Term = 3 }))];

        static byte[] Encode(Message message)
        {
            var output = new ArrayBufferWriter<byte>();
            MessageCodec.Write(message, output);
            return output.WrittenSpan.ToArray();
        }
    }

    private static async Task<(List<string> Messages, bool IsAccepted)> ReceiveAsync(List<byte[]> pieces)
    {
        var messages = new List<string>();
        var connection = new PeerConnection(
            new StreamPipe(new SplitStream(pieces)),
            (_, message) => messages.Add(JsonSerializer.Serialize(message, message.GetType())),
            onWritable: () => { },
            TimeProvider.System);
        try
        {
            await connection.ReadAsync(CancellationToken.None);
            return (messages, true);
        }
        catch (InvalidDataException)
        {
            return (messages, false);
        }
    }
}
