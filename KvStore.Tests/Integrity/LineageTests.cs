using System.Text.Json;
using KvStore.Node.Integrity;
using KvStore.Node.Peers;
using KvStore.Node.Replication;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Integrity;

/// <summary>How a store gains, passes on and loses the baselines of its lineage (Rule 21).</summary>
public sealed class LineageTests
{
    [Fact]
    public void A_snapshot_replaces_the_lineage_durably()
    {
        using var sender = Open(new MemoryDisk(), seed: 1);
        Hash(sender, "-");
        using var snapshot = sender.OpenSnapshot(chunkBytes: 1_000);
        var disk = new MemoryDisk();

        Install(disk, snapshot.ReadChunk().Lineage);

        using var receiver = Open(disk);
        Assert.Equal([sender.StoreId, sender.StoreId], receiver.Log.Lineage.Select(baseline => baseline.StoreId));
        Assert.Equal(sender.Log.Lineage, receiver.Log.Lineage);
    }

    [Fact]
    public void A_snapshot_from_an_older_release_leaves_no_lineage()
    {
        var disk = new MemoryDisk();

        Install(disk, lineage: []);

        using var store = Open(disk);
        Assert.Empty(store.Log.Lineage);
    }

    [Fact]
    public void The_lineage_is_lost_when_an_older_release_saves_the_hard_state()
    {
        var disk = new MemoryDisk();
        Install(disk, [new Baseline { StoreId = "sender" }]);

        var hardState = JsonSerializer.Deserialize<HardState>(disk[ColumnFamily.Meta].Get("raft"u8.ToArray()));
        var json = JsonSerializer.SerializeToUtf8Bytes(hardState);
        disk[ColumnFamily.Meta].Apply(new DiskChange(DiskChangeKind.Put, ColumnFamily.Meta, "raft"u8.ToArray(), json));

        using var store = Open(disk);
        Assert.Empty(store.Log.Lineage);
    }

    // Each word is a range: its start key, a dash, and the next key.
    [Theory]
    [InlineData("-a a-b b-", true)]
    [InlineData("-a a-c a-b b-", true)]
    [InlineData("-c c-d -a a-b b-", true)]
    [InlineData("a-b b-", false)]
    [InlineData("-a b-", false)]
    [InlineData("-a a-b", false)]
    [InlineData("-a a-b snapshot b-", false)]
    public void A_baseline_needs_every_range_of_a_pass(string ranges, bool isRecorded)
    {
        using var reference = Open(new MemoryDisk(), seed: 1);
        using var store = Open(new MemoryDisk());
        Hash(reference, "-a a-b b-");

        Hash(store, ranges);

        Assert.Equal(
            reference.Log.Lineage.Take(isRecorded ? 2 : 1).Select(baseline => baseline.Digest),
            store.Log.Lineage.Select(baseline => baseline.Digest));
    }

    [Fact]
    public void A_lineage_keeps_its_origin_and_the_latest_passes()
    {
        using var store = Open(new MemoryDisk());

        for (var index = 0; index < 2 * BaselineRecorder.MaxPassCount; index++)
        {
            Hash(store, "- -", index);
        }

        Assert.Equal("", store.Log.Lineage[0].Digest);
        Assert.Equal(1 + BaselineRecorder.MaxPassCount, store.Log.Lineage.Count);
        Assert.Distinct(store.Log.Lineage);
    }

    [Fact]
    public void The_messages_keep_their_wire_format()
    {
        const string Hash = """{"Index":1,"Hash":"h"}""";
        var context = MessageJsonContext.Default;

        var oldResponse = JsonSerializer.Deserialize($$"""{"Round":1,"Hash":{{Hash}}}""", context.HashResponse)!;
        var oldVerdict = JsonSerializer.Deserialize($$"""{"Round":1,"Majority":{{Hash}}}""", context.HashVerdict)!;
        var response = oldResponse with { Lineage = [new Baseline { StoreId = "s" }] };
        var json = JsonSerializer.Serialize(response, context.HashResponse);

        Assert.Null(oldResponse.Lineage);
        Assert.Equal(0, oldVerdict.WitnessCount);
        Assert.Contains("""Lineage":[{"Digest":"","StoreId":"s"}]""", json);
        Assert.Equal(response.Lineage, JsonSerializer.Deserialize(json, context.HashResponse)!.Lineage);
    }

    private static NodeStore Open(MemoryDisk disk, int seed = 2) =>
        NodeStore.Open(new MemoryEngine(disk), "node", new Random(seed));

    private static void Install(MemoryDisk disk, IEnumerable<Baseline> lineage)
    {
        using var store = Open(disk);
        store.Snapshots.AddChunk(new SnapshotChunk { Index = 1, IsLast = true, Lineage = { lineage } });
        store.Commit(new HardState(1) { Terms = [new TermStart(1, 1)] });
    }

    private static void Hash(NodeStore store, string ranges, long index = 1)
    {
        var recorder = new BaselineRecorder(store);
        foreach (var range in ranges.Split(' '))
        {
            if (range.Split('-') is [var start, var next])
            {
                var nextKey = next == "" ? null : Encoding.UTF8.GetBytes(next);
                recorder.Add(Encoding.UTF8.GetBytes(start), new StateHash(index, range, nextKey));
            }
            else
            {
                recorder.Reset();
            }
        }
    }
}
