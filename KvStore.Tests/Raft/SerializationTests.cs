using System.Buffers;
using System.Buffers.Binary;
using System.Text.Json;
using Google.Protobuf;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Raft;

/// <summary>
/// Pins the wire format of every Raft message and the disk format of the hard state. Earlier releases read and write
/// these bytes, and skip the fields that they do not know. Any other change breaks rolling upgrades unless it comes
/// with a new format version.
/// </summary>
/// <remarks>
/// Some JSON names, such as <c>Founding</c> and <c>IsOldCopy</c>, differ from their C# properties, which have been
/// renamed since the format was released.
/// </remarks>
public sealed class SerializationTests
{
    private const string HeaderJson = """ "ClusterId":"c","Term":7,"StoreId":"s","CommitIndex":5 """;
    private const string TermsJson = """[{"Term":1,"FirstIndex":1},{"Term":7,"FirstIndex":9}]""";
    private const string SettingsJson = """{"WriteQuorum":2,"MinDelayMs":3,"MaxDelayMs":4,"PreferredLeader":"a"}""";

    private const string ConfigJson =
        $$"""{"ClusterId":"c","Settings":{{SettingsJson}},"Voters":[{"NodeId":"a","StoreId":"s"}],"Format":1}""";

    private const string ConfigsJson = $$"""[{"Index":9,"Config":{{ConfigJson}}}]""";
    private const string HeaderHex = "0A0A0A016310071A01732005";
    private const string EntriesPayloadHex = "0A020102";
    private const string ChunkPayloadHex = "080A";

    private static readonly TermStart[] Terms = [new(1, 1), new(7, 9)];
    private static readonly ClusterSettings Settings = new(2, 3, 4, "a");
    private static readonly ClusterConfig Config = new("c", Settings, [new Member("a", "s")], Format: 1);
    private static readonly ConfigEntry[] Configs = [new(9, Config)];
    private static readonly EntriesPayload Entries = new() { Batch = ByteString.CopyFrom(1, 2) };

    private static readonly AppendEntries AppendEntries = new(9, 2, Terms, Configs, LagMs: [3, 4])
    {
        Round = 6,
        HasMajority = true,
        ClusterTimeMs = 100,
        VisibleIndexes = [1, 2],
        LeaseRequestMs = 11,
        Payload = Entries,
    };

    // Every property has a non-default value, because default values are omitted from the JSON.
    private static readonly Dictionary<string, (Message Message, byte[] Frame)> Samples = new()
    {
        ["PreVote"] = (
            new PreVote(new(6, 8), RequestId: 42),
            JsonFrame(0, """ "End":{"Term":6,"Index":8},"Number":42, """)),
        ["PreVoteResponse"] = (
            new PreVoteResponse(true, true, new(6, 8), true, RequestId: 42, new ClockReading(100, true)),
            JsonFrame(1, """
                "IsGranted":true,"HasNewerLog":true,"End":{"Term":6,"Index":8},"BelongsToCluster":true,"Number":42,
                "Clock":{"Ms":100,"IsKnown":true},
                """)),
        ["RequestVote"] = (
            new RequestVote(new(6, 8), Config),
            JsonFrame(2, $$""" "End":{"Term":6,"Index":8},"Founding":{{ConfigJson}}, """)),
        ["VoteResponse"] = (
            new VoteResponse(IsGranted: true, IsLearner: true) { LeaseRemainingMs = 11, LeaseHolderId = "a" },
            JsonFrame(3, """ "IsGranted":true,"IsLearner":true,"LeaseRemainingMs":11,"LeaseHolderId":"a", """)),
        ["TimeoutNow"] = (new TimeoutNow(), JsonFrame(4, "")),
        ["TimeoutNow with a reason"] = (
            new TimeoutNow { Change = new(LeaderChangeReason.SlowDisk, "d") },
            JsonFrame(4, """ "Change":{"Reason":7,"Description":"d"}, """)),
        ["FitnessReport"] = (
            new FitnessReport(SyncMs: 0.5, QuorumSyncMs: 2, ReachedCount: 3, IsVoter: true) { DiskWaitMs = 250 },
            JsonFrame(21, """
                "SyncMs":0.5,"QuorumSyncMs":2,"ReachedCount":3,"IsVoter":true,"DiskWaitMs":250,
                """)),
        ["Probe"] = (
            new Probe(Terms, LastIndex: 10, Number: 3, HasMajority: true, Config),
            JsonFrame(5, $"""
                "Terms":{TermsJson},"LastIndex":10,"Number":3,"HasMajority":true,"Config":{ConfigJson},
                """)),
        ["AppendEntries as JSON"] = (
            AppendEntries,
            JsonFrame(6, $"""
                "LagMs":[3,4],"Round":6,"HasMajority":true,"ClockMs":100,"Visible":[1,2],"LeaseRequestMs":11,
                "First":9,"Count":2,"Terms":{TermsJson},"Configs":{ConfigsJson},
                """, EntriesPayloadHex)),
        ["FetchRequest"] = (
            new FetchRequest(Terms, LastIndex: 10),
            JsonFrame(8, $""" "Terms":{TermsJson},"LastIndex":10, """)),
        ["FetchResponse"] = (
            new FetchResponse(9, 2, Terms, Configs, new(6, 8), new(7, 10)) { Payload = Entries },
            JsonFrame(9, $$"""
                "Asked":{"Term":6,"Index":8},"End":{"Term":7,"Index":10},
                "First":9,"Count":2,"Terms":{{TermsJson}},"Configs":{{ConfigsJson}},
                """, EntriesPayloadHex)),
        ["InstallSnapshot"] = (
            new InstallSnapshot(Index: 10, ChunkNumber: 3, Terms, Config)
            {
                SnapshotId = 42,
                IsLast = true,
                RequesterPosition = new(6, 8),
                MatchIndex = 4,
                Payload = new SnapshotChunk { Index = 10 },
            },
            JsonFrame(10, $$"""
                "Index":10,"Number":3,"Terms":{{TermsJson}},"Config":{{ConfigJson}},
                "Id":42,"IsLast":true,"Asked":{"Term":6,"Index":8},"MatchIndex":4,
                """, ChunkPayloadHex)),
        ["SnapshotResponse"] = (
            new SnapshotResponse(Index: 10, NextChunkNumber: 4),
            JsonFrame(11, """ "Index":10,"NextNumber":4, """)),
        ["Rejected"] = (
            new Rejected("No.", IsStaleStore: true),
            JsonFrame(12, """ "Reason":"No.","IsOldCopy":true, """)),
        ["RebuildGrant"] = (
            new RebuildGrant(DamagedStoreId: "d"),
            JsonFrame(13, """ "DamagedStoreId":"d", """)),
        ["NotMember"] = (
            new NotMember(new LogPosition(2, 9)),
            JsonFrame(19, """ "Position":{"Term":2,"Index":9}, """)),
        ["ClusterNotice"] = (new ClusterNotice(), JsonFrame(20, "")),
        ["AppendEntries as protobuf"] = (
            AppendEntries with { Terms = null, Configs = null },
            ProtobufFrame(38, "100918022202030428063001386442020102480B", EntriesPayloadHex)),
        ["AppendResponse as protobuf"] = (
            new AppendResponse(MatchIndex: 10, VisibleIndex: 8, VisibleAbove: [10])
            {
                ProbeNumber = 3,
                NeedsProbe = true,
                HasGap = true,
                Round = 6,
                WallClockMs = 100,
                HasActiveMajority = true,
                Health = new NodeHealth(IsUnfitToLead: true),
                LeaseRequestMs = 11,
            },
            ProtobufFrame(39, "100A180822010A2803300138014006486450015801600B")),
        ["ReadIndexRequest as JSON"] = (
            new ReadIndexRequest(42, ReadIndexKind.Scripts) { Accesses = [1], Scripts = [new("ab", [1, 2], true)] },
            JsonFrame(22, """
                "Id":42,"Kind":4,"Accesses":[1],"Scripts":[{"Sha1":"ab","Source":"AQI=","IsEvictable":true}],
                """)),
        ["ReadIndexRequest as protobuf"] = (
            new ReadIndexRequest(42, ReadIndexKind.SafeTime) { Accesses = [1] },
            ProtobufFrame(54, "102A180322080100000000000000")),
        ["ReadIndexResponse as protobuf"] = (
            new ReadIndexResponse(42) { IsRefused = true, TimeUs = 100, LastIndex = 10, SafeTimeMs = 9 },
            ProtobufFrame(55, "102A18012064280A3009")),
    };

    public static TheoryData<string> SampleNames => [.. Samples.Keys];

    [Theory]
    [MemberData(nameof(SampleNames))]
    public void A_message_is_written_in_the_pinned_format(string name)
    {
        var (message, frame) = Samples[name];

        var written = Encode(message with { ClusterId = "c", Term = 7, StoreId = "s", CommitIndex = 5 });

        AssertSameBytes(frame, written);
    }

    [Theory]
    [MemberData(nameof(SampleNames))]
    public void A_message_in_the_pinned_format_is_read_without_loss(string name)
    {
        var frame = Samples[name].Frame;
        var buffer = new ReadOnlySequence<byte>(frame);

        Assert.True(MessageCodec.TryRead(ref buffer, out var message));

        AssertSameBytes(frame, Encode(message!));
    }

    [Fact]
    public void Every_message_type_has_a_sample()
    {
        var messageTypes = typeof(Message).Assembly.GetTypes()
            .Where(type => type.IsSubclassOf(typeof(Message)) && !type.IsAbstract);

        Assert.Empty(messageTypes.Except(Samples.Values.Select(sample => sample.Message.GetType())));
    }

    [Fact]
    public void The_hard_state_is_stored_and_loaded_in_the_pinned_format()
    {
        var json = $$"""
            {"Term":7,"VotedFor":"a","ClusterId":"c","FoundingIndex":2,"CommitIndex":5,"ClockMs":100,
            "StartSettings":{{SettingsJson}},"Format":1,"Terms":{{TermsJson}},"Configs":{{ConfigsJson}}}
            """.ReplaceLineEndings("");
        var hardState = new HardState(7, "a", "c", BootstrapIndex: 2, CommitIndex: 5, ClusterTimeMs: 100, Settings, 1)
        {
            Terms = Terms,
            Configs = Configs,
        };
        var typeInfo = StoreJsonContext.Default.HardState;

        Assert.Equal(json, JsonSerializer.Serialize(hardState, typeInfo));
        Assert.Equal(json, JsonSerializer.Serialize(JsonSerializer.Deserialize(json, typeInfo)!, typeInfo));
    }

    [Fact]
    public void A_default_write_quorum_is_stored_as_a_number_and_a_marker()
    {
        var hardState = new HardState(StartupSettings: Settings with { IsWriteQuorumDefault = true });
        var typeInfo = StoreJsonContext.Default.HardState;

        var json = JsonSerializer.Serialize(hardState, typeInfo);

        Assert.Contains(SettingsJson[..^1] + ",\"IsWriteQuorumDefault\":true}", json, StringComparison.Ordinal);
        Assert.True(JsonSerializer.Deserialize(json, typeInfo)!.StartupSettings!.IsWriteQuorumDefault);
    }

    // Compares the bytes as Latin-1 text, so that a failure shows the JSON.
    private static void AssertSameBytes(byte[] expected, byte[] actual) =>
        Assert.Equal(Encoding.Latin1.GetString(expected), Encoding.Latin1.GetString(actual));

    private static byte[] Encode(Message message)
    {
        var buffer = new ArrayBufferWriter<byte>();
        MessageCodec.Write(message, buffer);
        return buffer.WrittenSpan.ToArray();
    }

    private static byte[] JsonFrame(byte kind, string properties, string payloadHex = "")
    {
        var json = $"{{{properties.Trim().ReplaceLineEndings("")}{HeaderJson.Trim()}}}";
        return Frame(kind, Encoding.UTF8.GetBytes(json), payloadHex);
    }

    private static byte[] ProtobufFrame(byte kind, string fieldsHex, string payloadHex = "") =>
        Frame(kind, Convert.FromHexString(HeaderHex + fieldsHex), payloadHex);

    private static byte[] Frame(byte kind, byte[] fields, string payloadHex)
    {
        byte[] body = [kind, .. LittleEndian(fields.Length), .. fields, .. Convert.FromHexString(payloadHex)];
        return [.. LittleEndian(body.Length), .. body];
    }

    private static byte[] LittleEndian(int value)
    {
        var bytes = new byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(bytes, value);
        return bytes;
    }
}
