using System.Buffers;
using System.Text.Json;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Resp;

namespace KvStore.Tests.Transport;

/// <summary>Tests the wire format of the messages between nodes.</summary>
public sealed class MessageCodecTests
{
    private static readonly Message[] Messages =
    [
        new AppendEntries(7, 0, null, null, [3, 0, 5])
        {
            Round = 2,
            HasMajority = true,
            ClusterTimeMs = 1_760_000_000_000,
            VisibleIndexes = [4, 6],
        },
        new AppendEntries(7, 0, [new TermStart(3, 7)], null, null) { Round = 9, ClusterTimeMs = 5 },
        new AppendResponse(8, 5, [7, 8])
        {
            ProbeNumber = 1,
            NeedsProbe = true,
            HasGap = true,
            Round = 4,
            WallClockMs = 6,
            HasActiveMajority = true,
            IsApplyBehind = true,
            Health = new NodeHealth(IsUnfitToLead: true),
        },
        new AppendResponse(8, 5, null),
        new PreVote(new LogPosition(2, 9), 11),
        new Rejected("No.", IsStaleStore: true),
        new ReadIndexRequest(42, ReadIndexKind.SafeTime) { Accesses = [1, ulong.MaxValue] },
        new ReadIndexRequest(42, ReadIndexKind.Lease) { IdleTimeReport = [1, ulong.MaxValue] },
        new ReadIndexRequest(42, ReadIndexKind.Scripts) { Scripts = [new("ab", [1, 2], IsEvictable: false)] },
        new ReadIndexResponse(42) { IsRefused = true, TimeUs = 1_760_000_000_000_000, LastIndex = 9, SafeTimeMs = 7 },
    ];

    public static TheoryData<int> MessageIndexes => [.. Enumerable.Range(0, Messages.Length)];

    [Fact]
    public void Skipping_published_messages_stops_at_any_other_frame()
    {
        var published = new Publication(PublicationKind.Plain, "news"u8.ToArray(), "hello"u8.ToArray());
        var skipped = Encode(published, published with { Kind = PublicationKind.Sharded });

        // The first byte of this frame's length equals the kind of a published message.
        var afterKeepAlive = Encode(published with { Body = new byte[(int)PublicationKind.Plain - 9] });
        byte[][] rests =
        [
            [],
            Encode(published)[..^1],
            Encode(published with { Kind = PublicationKind.CountRequest }),
            [0, 0, 0, 0, .. afterKeepAlive],
        ];
        foreach (var rest in rests)
        {
            var buffer = new ReadOnlySequence<byte>([.. skipped, .. rest]);
            MessageCodec.SkipPublishedMessages(ref buffer);
            Assert.Equal(rest, buffer.ToArray());
        }

        static byte[] Encode(params Publication[] publications)
        {
            var output = new ArrayBufferWriter<byte>();
            Array.ForEach(publications, each => MessageCodec.Write(new PublicationMessage(each), output));
            return output.WrittenSpan.ToArray();
        }
    }

    [Theory]
    [MemberData(nameof(MessageIndexes))]
    public void Every_field_survives_a_round_trip(int index)
    {
        var message = Messages[index] with { ClusterId = "c", Term = 3, StoreId = "s", CommitIndex = 5 };
        var buffer = new ArrayBufferWriter<byte>();
        MessageCodec.Write(message, buffer);

        var bytes = new ReadOnlySequence<byte>(buffer.WrittenMemory);
        Assert.True(MessageCodec.TryRead(ref bytes, out var decoded));
        Assert.Equal(ToJson(message), ToJson(decoded!));
        Assert.True(bytes.IsEmpty);
    }

    [Fact]
    public void The_backup_times_reach_the_followers_and_the_leader()
    {
        var health = new NodeHealth(ArchivedIndex: 1, BackupSnapshotTimeMs: 2, ArchivedUntilMs: 3);
        var buffer = new ArrayBufferWriter<byte>();
        MessageCodec.Write(new AppendEntries(7, 0, null, null, null) { Health = health }, buffer);
        MessageCodec.Write(new AppendResponse(8, 5, null) { Health = health }, buffer);

        var bytes = new ReadOnlySequence<byte>(buffer.WrittenMemory);
        Assert.True(MessageCodec.TryRead(ref bytes, out var request));
        Assert.True(MessageCodec.TryRead(ref bytes, out var response));
        Assert.Equal(health, Assert.IsType<AppendEntries>(request).Health);
        Assert.Equal(health with { ArchivedIndex = 0 }, Assert.IsType<AppendResponse>(response).Health);
    }

    [Theory]
    [InlineData(38, "")] // AppendEntries in protobuf, without its sender.
    [InlineData(39, "")] // AppendResponse, likewise.
    [InlineData(54, "")] // ReadIndexRequest, likewise.
    [InlineData(55, "")] // ReadIndexResponse, likewise.
    [InlineData(32, "\n\0")] // A kind that has no protobuf form.
    [InlineData(0, "null")]
    public void A_frame_without_a_message_is_malformed(byte kind, string fields) =>
        Assert.Throws<InvalidDataException>(() => Decode(kind, fields));

    [Theory]
    [InlineData(5, "\"LastIndex\":1")] // A Probe without its terms.
    [InlineData(5, "\"Terms\":null")]
    [InlineData(5, "\"Terms\":[null]")]
    [InlineData(5, "\"Terms\":[],\"Config\":{\"ClusterId\":\"c\",\"Voters\":[]}")] // No settings.
    [InlineData(6, "\"Visible\":[],\"Configs\":[{\"Index\":1}]")] // AppendEntries.
    [InlineData(15, "\"Round\":1")] // A HashResponse without its hash.
    public void A_message_that_lacks_a_required_field_is_malformed(byte kind, string fields) =>
        Assert.Throws<InvalidDataException>(() => Decode(kind, $$"""{"ClusterId":"c","StoreId":"s",{{fields}}}"""));

    [Fact]
    public void A_message_can_omit_default_values_and_optional_fields()
    {
        var probe = Assert.IsType<Probe>(Decode(kind: 5, """{"ClusterId":"","StoreId":"","Terms":[{}]}"""));

        Assert.Equal([new TermStart(0, 0)], probe.Terms);
        Assert.Null(probe.Config);
    }

    private static Message? Decode(byte kind, string fields)
    {
        byte[] frame = [kind, .. BitConverter.GetBytes(fields.Length), .. Encoding.ASCII.GetBytes(fields)];
        var bytes = new ReadOnlySequence<byte>([.. BitConverter.GetBytes(frame.Length), .. frame]);
        Assert.True(MessageCodec.TryRead(ref bytes, out var message));
        return message;
    }

    // Record equality would compare the lists in a message by reference.
    private static string ToJson(Message message) => JsonSerializer.Serialize(message, message.GetType());
}
