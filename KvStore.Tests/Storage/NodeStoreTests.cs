using Google.Protobuf;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>The store over RocksDB itself; what the simulation's disk stands for.</summary>
public sealed class NodeStoreTests : IDisposable
{
    private readonly TemporaryFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void A_restart_finds_log_and_state_and_shows_everything()
    {
        string storeId;
        using (var store = Open())
        {
            storeId = store.StoreId;
            Append(store, 1, 3);
            Append(store, 4, 2);
            store.Apply(3, maxEntries: 100);
            Append(store, 6, 1);
            store.Commit(new HardState(Term: 7, VotedFor: "follower2"));
        }

        using var again = Open();

        Assert.Equal(
            (storeId, 3L, 1L, 6L), (again.StoreId, again.AppliedIndex, again.Bounds.FirstIndex, again.LastIndex));
        Assert.Equal((7, "follower2"), (again.Saved.Term, again.Saved.VotedFor));
        Assert.Equal(["k0=v6@6", "k1=v4@4", "k2=v5@5"], StateOf(again));
        Assert.Equal(("v4", 4), Read(again, "k1"));
        Assert.Equal(6, again.Idempotency.Find("id6")!.Index);
        Assert.Equal(2, again.Idempotency.Find("id2")!.Index);
    }

    [Fact]
    public void A_restart_finds_the_terms_of_the_log_also_in_an_older_store()
    {
        Open().Dispose();
        using (var engine = new RocksDbEngine(Path.Combine(_folder.Path, "db")))
        using (var batch = engine.CreateBatch())
        {
            batch.Put(
                ColumnFamily.Meta,
                "raft"u8,
                """{"Terms":[{"Term":1,"FirstIndex":1},{"Term":2,"FirstIndex":5}],"Term":2}"""u8);
            engine.Commit(batch, sync: true);
        }

        TermStart[][] saved =
            [[new(1, 1), new(2, 5)], [new(1, 1), new(3, 4), new(4, 6)], [new(1, 1), new(5, 4)], [new(1, 1)]];
        for (var i = 0; i < saved.Length; i++)
        {
            using var store = Open();
            Assert.Equal(saved[i], store.Saved.Terms);
            store.Commit(store.Saved with { Terms = saved[Math.Min(i + 1, saved.Length - 1)] });
        }
    }

    [Fact]
    public void A_cut_inside_a_row_keeps_its_beginning_and_saves_the_rest_to_a_file()
    {
        using (var store = Open())
        {
            Append(store, 1, 2);
            Append(store, 3, 4);
            store.Truncate(4);
            Append(store, 5, 1, term: 2);
        }

        using var again = Open();

        Assert.Equal(5, again.LastIndex);
        Assert.Equal([1, 1, 1, 1, 2], Enumerable.Range(1, 5).Select(index => again.ReadEntry(index)!.Term));
        Assert.Null(again.Idempotency.Find("id6"));
        var saved = File.ReadAllLines(Assert.Single(Directory.GetFiles(Path.Combine(_folder.Path, "cut"))));
        Assert.Equal(2, saved.Length);
        Assert.Contains("""{"version":6,"term":1,"key":"k0","value":"v6"}""", saved);
    }

    [Fact]
    public void A_slice_of_the_log_begins_and_ends_where_it_is_told_to()
    {
        using var store = Open();
        Append(store, 1, 5);
        Append(store, 6, 5);

        Assert.Equal([4], IndexesOf(store.ReadLog(4, 4)));
        Assert.Equal([4, 5, 6, 7], IndexesOf(store.ReadLog(4, 7)));
        Assert.Equal([8, 9, 10], store.PrepareEntryRead(8)()!.Select(entry => entry.Index));
    }

    [Fact]
    public void A_torn_end_is_dropped_and_everything_before_it_is_there()
    {
        byte[] synced;
        using (var store = Open())
        {
            Append(store, 1, 3);
            synced = File.ReadAllBytes(Synced);
            Append(store, 4, 3);
        }

        File.WriteAllBytes(Synced, synced); // The second fsync did not end.

        using (var wal = File.OpenWrite(Wal()))
        {
            wal.SetLength(wal.Length - 5);
        }

        using var again = Open();
        Assert.Equal(3, again.LastIndex);
    }

    [Fact]
    public void A_store_that_has_lost_what_was_on_disk_does_not_open()
    {
        using (var store = Open())
        {
            Append(store, 1, 3);
            Append(store, 4, 3);
        }

        var wal = File.ReadAllBytes(Wal());
        wal[wal.Length / 2] ^= 1;
        File.WriteAllBytes(Wal(), wal);

        Assert.Contains("damaged", Assert.Throws<StorageException>(Open).Message);
        Assert.Contains("damaged", Assert.Throws<StorageException>(Open).Message); // Nor the next time.
    }

    [Theory]
    [InlineData(0)]
    [InlineData(FormatVersions.Latest)]
    public void A_snapshot_takes_the_place_of_log_and_state_at_once(int format)
    {
        using var other = new TemporaryFolder();
        using var leader = NodeStore.Open(other.Path, "leader");
        leader.Commit(new HardState(Format: format));
        Append(leader, 1, 50);
        leader.Apply(40, maxEntries: 100);
        using (var store = Open())
        {
            Append(store, 1, 2);
            store.Apply(1, maxEntries: 100);
            using var snapshot = leader.OpenSnapshot(chunkBytes: 10);
            var part = new SnapshotChunk();
            while (!part.IsLast)
            {
                Assert.Equal(("v2", 2), Read(store, "k2")); // Readers see the old state until the new one is on disk.
                part = snapshot.ReadChunk();
                // Older nodes would find nothing in the former.
                Assert.Equal(0, format == 0 ? part.RawBlocks.Count : part.Rows.Count);
                store.InstallSnapshot(part);
            }

            Assert.Equal(("v2", 2), Read(store, "k2"));
            Assert.Equal(["k1=v1@1", "k2=v2@2"], StateOf(store));
            store.Commit(null);
            Assert.Equal(("v38", 38), Read(store, "k2"));
            Append(store, 41, 1);
        }

        using var again = Open();

        Assert.Equal((40L, 41L, 41L), (again.AppliedIndex, again.Bounds.FirstIndex, again.LastIndex));
        Assert.Equal(["k0=v39@39", "k1=v40@40", "k2=v41@41"], StateOf(again));
        Assert.Equal(17, again.Idempotency.Find("id17")!.Index);
    }

    [Fact]
    public void A_snapshot_brings_ends_and_kinds_and_nothing_of_one_that_broke_off()
    {
        using var other = new TemporaryFolder();
        using var leader = NodeStore.Open(other.Path, "leader");
        leader.Commit(new HardState(Format: FormatVersions.Latest));
        Append(leader, WriteOf(1, "ends", term: 1, expiresAtMs: 5));
        Append(leader, new Entry(WriteOf(2, "set", term: 1, expiresAtMs: 0)) { Type = DataType.Set });
        leader.Apply(2, maxEntries: 100);
        using (var store = Open())
        {
            // Of these some are in the database already, and some are not yet.
            for (var number = 0; number < 40; number++)
            {
                var row =
                    new SnapshotRow
                    {
                        Key = ByteString.CopyFromUtf8($"gone{number:00}"),
                        Value = ByteString.CopyFrom(new byte[1 << 20])
                    };
                store.InstallSnapshot(new SnapshotChunk { Index = 1, Number = number, Rows = { row } });
            }

            using var snapshot = leader.OpenSnapshot(chunkBytes: 1_000);
            store.InstallSnapshot(snapshot.ReadChunk());
            store.Commit(null);

            Assert.Equal("ends"u8.ToArray(), Assert.Single(store.FindExpired(nowMs: 5, maxCount: 10)));
            Assert.True(store.Changes.HasCollections);
            Assert.Empty(Directory.GetFiles(Path.Combine(_folder.Path, "db", "incoming")));
        }

        using var again = Open();

        Assert.Equal(["ends=v1@1", "set=v2@2"], StateOf(again));
    }

    [Fact]
    public void Thousands_of_keys_that_were_read_are_found_without_the_engine()
    {
        var recent = new RowCache(new KeyChangeTracker());
        var keys = Enumerable.Range(0, 5_000).Select(number => Encoding.UTF8.GetBytes($"key{number}")).ToList();

        keys.ForEach(key => recent.Add(key, new ReadResult(key, default), since: 0));

        Assert.Equal(
            keys.Count,
            keys.Count(key => recent.TryRead(key, out var found) && found.Value!.Value.Span.SequenceEqual(key)));
    }

    [Fact]
    public void The_beginning_of_the_log_goes_with_its_files()
    {
        using (var store = Open())
        {
            for (var index = 1; index <= 100; index++)
            {
                Append(store, index, 1);
            }

            store.Apply(90, maxEntries: 100);
            Assert.Equal(0, store.DurableIndex); // A crash could take the state back, and then the log is needed.
            store.Commit(new HardState());
            Assert.Equal(90, store.DurableIndex);
            store.Compact(91);
        }

        using var again = Open();
        // So few rows had no file of their own, and are there again.
        Assert.Equal((1L, 100L), (again.Bounds.FirstIndex, again.LastIndex));
    }

    [Theory]
    [InlineData(101, 90)]
    [InlineData(91, 91)] // Nothing stands behind the gap.
    public void What_is_left_before_a_gap_is_not_the_log(int last, int applied)
    {
        var disk = new MemoryDisk();
        using (var store = NodeStore.Open(new MemoryEngine(disk), "node", new Random(1)))
        {
            for (var index = 1; index <= last; index++)
            {
                Append(store, index, 1);
            }

            store.Apply(applied, maxEntries: 100);
            store.Commit(new HardState());
            store.Compact(applied + 1);
            Assert.Equal(1 + last - applied, disk[ColumnFamily.Log].Count);
        }

        using var again = NodeStore.Open(new MemoryEngine(disk), "node", new Random(1));
        Assert.Equal((applied + 1L, (long)last), (again.Bounds.FirstIndex, again.LastIndex));
    }

    [Fact]
    public void A_copy_holds_everything_and_belongs_to_no_cluster_and_to_no_node()
    {
        using var other = new TemporaryFolder();
        using var store = Open();
        Append(store, 1, 9);
        store.Apply(4, maxEntries: 100);
        store.Commit(new HardState(Term: 3, ClusterId: "c") { Terms = [new TermStart(1, 1)] });

        using (var backup = store.OpenBackup(timeMs: 5))
        using (var restored = NodeStore.Open(other.Path, nodeId: null))
        {
            restored.Restore([backup.ReadChunk()]);
        }

        using var copy = NodeStore.Open(other.Path, "leader");

        Assert.Equal((9L, 9L, 10L), (copy.AppliedIndex, copy.LastIndex, copy.Bounds.FirstIndex));
        Assert.Equal(StateOf(store), StateOf(copy));
        Assert.Equal((1, "", 5), (copy.Saved.Term, copy.Saved.ClusterId, copy.Saved.ClusterTimeMs));
        Assert.Equal([new TermStart(1, 1)], copy.Saved.Terms);
        Assert.Equal(9, copy.Idempotency.Find("id9")!.Index);
        Assert.NotEqual(store.StoreId, copy.StoreId);
    }

    [Theory]
    [InlineData("CURRENT")]
    [InlineData("MANIFEST-*")]
    [InlineData("*.log")]
    public void A_damaged_store_refuses_to_start_and_says_how_to_begin_again(string file)
    {
        using (var store = Open())
        {
            for (var index = 1; index <= 50; index++)
            {
                Append(store, index, 1);
            }
        }

        var path = Directory.GetFiles(Path.Combine(_folder.Path, "db"), file).MaxBy(path => new FileInfo(path).Length)!;
        var bytes = File.ReadAllBytes(path);
        bytes.AsSpan(bytes.Length / 2, Math.Min(8, bytes.Length / 2)).Fill(0x5A);
        File.WriteAllBytes(path, bytes);

        var error = Assert.Throws<StorageException>(() => Open().Dispose());
        Assert.Contains("with an empty folder, it gets everything back from the others", error.Message);
    }

    [Fact]
    public void Another_nodes_store_is_refused()
    {
        Open().Dispose();

        var error = Assert.Throws<StorageException>(() => NodeStore.Open(_folder.Path, "follower1"));
        Assert.Contains("Set NODE_ID=node", error.Message);
        Open().Dispose(); // It was closed again.
    }

    [Fact]
    public void Values_that_have_ended_are_found_once_and_no_others()
    {
        using (var store = Open())
        {
            Append(
                store,
                [.. "abcd".Select((key, i) => WriteOf(i + 1, $"{key}", 1, expiresAtMs: key == 'b' ? 200 : 100))]);
            store.Apply(4, maxEntries: 100);
            Append(store, WriteOf(5, "c", 1, expiresAtMs: 0));
            store.Apply(5, maxEntries: 100);
            Append(store, WriteOf(6, "d", 1, expiresAtMs: 0)); // Not applied yet.
        }

        using var again = Open();

        Assert.Equal(["a"], again.FindExpired(199, 10).Select(Encoding.UTF8.GetString));
        Assert.Equal(["a", "b"], again.FindExpired(200, 10).Select(Encoding.UTF8.GetString));
        using (var view = again.OpenView(again.LastIndex, prefixOnly: false, nowMs: 100))
        {
            Assert.Equal(["b", "c", "d"], view.Rows().Select(row => Encoding.UTF8.GetString(row.Key.Span)));
            Assert.Equal(3, view.Rows(new byte[] { 0 }).Count()); // Where the store notes when values end.
        }

        again.Truncate(5);
        // What had taken its place is gone.
        Assert.Equal(["a", "d"], again.FindExpired(199, 10).Select(Encoding.UTF8.GetString));
    }

    [Fact]
    public void Values_whose_end_is_logged_already_do_not_hide_those_behind_them()
    {
        using var store = Open();
        Append(store, [.. Enumerable.Range(1, 6).Select(i => WriteOf(i, $"k{i}", 1, expiresAtMs: 100 + i))]);
        store.Apply(6, maxEntries: 100);
        Append(
            store,
            [
                .. Enumerable.Range(1, 3).Select(i =>
                    new Entry { Index = 6 + i, Term = 1, Key = ByteString.CopyFromUtf8($"k{i}"), IsDelete = true })
            ]);

        Assert.Equal(["k4", "k5"], store.FindExpired(nowMs: 200, maxCount: 2).Select(Encoding.UTF8.GetString));
    }

    [Fact]
    public void A_read_that_goes_on_keeps_the_database_open_and_one_after_it_fails()
    {
        var store = Open();
        Append(store, 1, 3);
        store.Apply(3, maxEntries: 100);
        using (var view = store.OpenAppliedView())
        {
            using var rows = view.Rows().GetEnumerator();
            Assert.True(rows.MoveNext());
            store.Dispose();

            Assert.True(rows.MoveNext());
        }

        Assert.Throws<StorageException>(() => store.Visible.Read("k0"u8));
        using var again = Open(); // So it was closed when the last read had ended.
    }

    [Fact]
    public void When_values_end_stands_beside_them_and_is_no_value_itself()
    {
        const long EndsAtMs = 0x0000020101010101; // Such that its bytes are UTF-8.
        using var store = Open();
        Append(store, WriteOf(1, "a", 1, EndsAtMs));
        store.Apply(1, maxEntries: 100);

        Assert.Null(store.Visible.Read("\0\0\0\u0002\u0001\u0001\u0001\u0001\u0001a"u8).Value);
        using var view = store.OpenView(1, prefixOnly: false, nowMs: 0);
        Assert.Equal("a", Encoding.UTF8.GetString(Assert.Single(view.Rows(new byte[1])).Key.Span));
    }

    [Fact]
    public void Writes_of_one_entry_are_shown_together()
    {
        using var store = Open();
        Append(store, 1, 2);
        var entry = new Entry { Index = 3, Term = 1, Mutations = { WriteOf(3, "k1", 1, 0), WriteOf(3, "k2", 1, 0) } };
        store.Add(entry);
        store.AppendRow(new LogSlice(3, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
        Assert.Equal(["k1=v1@1", "k2=v2@2"], StateOf(store));

        store.MakeVisible(3);
        Assert.Equal(["k1=v3@3", "k2=v3@3"], StateOf(store));

        store.Commit(null);
        store.Apply(3, maxEntries: 100);
        Assert.Equal(["k1=v3@3", "k2=v3@3"], StateOf(store));
        Assert.Equal(("v3", 3), Read(store, "k2"));
    }

    [Fact]
    public void What_was_read_before_is_not_shown_when_the_key_has_changed()
    {
        using var store = Open();
        for (var index = 1; index <= 9; index++)
        {
            Append(store, index, 1);
            Assert.Equal(($"v{index}", index), Read(store, $"k{index % 3}"));

            store.Apply(index, maxEntries: 100);

            Assert.Equal(($"v{index}", index), Read(store, $"k{index % 3}"));
            Assert.Equal(index, store.LogTail.Read(Encoding.UTF8.GetBytes($"k{index % 3}")).Position.Index);
        }
    }

    [Theory]
    [InlineData(7)]
    [InlineData(150)]
    public void The_elements_of_a_collection_are_found_in_order_wherever_they_are(int writesPerRead)
    {
        using var store = Open();
        var random = new Random(writesPerRead);
        var id = new byte[ElementRow.IdBytes];
        var expected = new SortedSet<string>(StringComparer.Ordinal);
        for (var index = 1; index <= 1500; index++)
        {
            var element = $"{random.Next(200):d3}";
            var write = WriteOf(index, "", term: 1, expiresAtMs: 0);
            (write.Key, write.IsDelete) =
                (ByteString.CopyFrom(ElementRow.CreateKey(id, Encoding.UTF8.GetBytes(element))), random.Next(3) == 0);
            _ = write.IsDelete ? expected.Remove(element) : expected.Add(element);
            Append(store, write);
            if (index % 400 == 0)
            {
                store.Apply(index - 50, maxEntries: 1000);
            }

            if (index % writesPerRead == 0)
            {
                Assert.Equal(expected, Elements(isReverse: false));
                Assert.Equal(expected.Reverse(), Elements(isReverse: true));
            }
        }

        IEnumerable<string> Elements(bool isReverse) =>
            store.LogTail.Scan(ElementRow.GetRange(id) with { IsReverse = isReverse, Limit = 1000 })
                .Select(row => Encoding.UTF8.GetString(ElementRow.GetElement(row.Key).Span));
    }

    [Fact]
    public void What_only_the_disk_knows_is_told_from_what_is_absent()
    {
        var id = new byte[ElementRow.IdBytes];
        var elements = ElementRow.GetRange(new byte[ElementRow.IdBytes]);
        using (var store = Open())
        {
            var element = WriteOf(4, "", term: 1, expiresAtMs: 0);
            element.Key = ByteString.CopyFrom(ElementRow.CreateKey(id, "element"u8));
            Append(store, 1, 3);
            Append(store, element);
            store.Apply(4, maxEntries: 100);
        }

        using var again = Open();

        Assert.True(again.Visible.Read("k1"u8, cacheOnly: true).IsNotCached);
        Assert.Throws<OffloadRequiredException>(() => again.Visible.Scan(elements, cacheOnly: true));
        Assert.False(again.Visible.Read("absent"u8, cacheOnly: true).IsNotCached);
        Assert.Single(again.Visible.Scan(elements));
        Assert.Single(again.Visible.Scan(elements, cacheOnly: true));
        Assert.NotNull(again.Visible.Read("k1"u8, cacheOnly: true).Value);
    }

    [Fact]
    public void A_view_is_sorted_by_whoever_reads_it_and_has_what_was_shown_when_it_was_opened()
    {
        const int Entries = 1_000;
        using var store = Open();
        Append(store, 1, Entries);
        var hidden = WriteOf(Entries + 1, "k0", term: 1, expiresAtMs: 0);
        store.Add(hidden);
        store.AppendRow(new LogSlice(hidden.Index, 1, new EntryBatch { Entries = { hidden } }.ToByteString()));
        store.Commit(null);

        var before = GC.GetAllocatedBytesForCurrentThread();
        using var view = store.OpenView(Entries, prefixOnly: false, nowMs: 0);
        // The loop has copied references, and no more.
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 20 * Entries);
        store.MakeVisible(hidden.Index);
        store.Apply(hidden.Index, maxEntries: 2 * Entries);

        Assert.Equal(
            ["k0@999", "k1@1000", "k2@998"],
            view.Rows().Select(row => $"{Encoding.UTF8.GetString(row.Key.Span)}@{row.Index}"));
    }

    private string Synced => Path.Combine(_folder.Path, "db", "synced");

    private NodeStore Open() => NodeStore.Open(_folder.Path, "node");

    private string Wal() =>
        Directory.GetFiles(Path.Combine(_folder.Path, "db"), "*.log").MaxBy(path => new FileInfo(path).Length)!;

    private static void Append(NodeStore store, long first, int count, long term = 1) =>
        Append(
            store,
            [
                .. Enumerable.Range((int)first, count)
                    .Select(index => WriteOf(index, $"k{index % 3}", term, expiresAtMs: 0))
            ]);

    private static Entry WriteOf(long index, string key, long term, long expiresAtMs) => new()
    {
        Index = index,
        Term = term,
        Key = ByteString.CopyFromUtf8(key),
        Value = ByteString.CopyFromUtf8($"v{index}"),
        IdempotencyKey = $"id{index}",
        ExpiresAtMs = expiresAtMs,
    };

    private static void Append(NodeStore store, params Entry[] entries)
    {
        Array.ForEach(entries, store.Add);
        store.AppendRow(
            new LogSlice(entries[0].Index, entries.Length, new EntryBatch { Entries = { entries } }.ToByteString()));
        store.Commit(null);
        Array.ForEach(entries, entry => store.MakeVisible(entry.Index));
    }

    private static IEnumerable<long> IndexesOf(ByteString batch) =>
        EntryBatch.Parser.ParseFrom(batch).Entries.Select(entry => entry.Index);

    private static (string, long) Read(NodeStore store, string key)
    {
        var read = store.Visible.Read(Encoding.UTF8.GetBytes(key));
        return (Encoding.UTF8.GetString(read.Value!.Value.Span), read.Position.Index);
    }

    private static List<string> StateOf(NodeStore store)
    {
        using var view = store.OpenView(store.LastIndex, prefixOnly: false, nowMs: 0);
        return [.. view.Rows().Select(row =>
            $"{Encoding.UTF8.GetString(row.Key.Span)}={Encoding.UTF8.GetString(row.Value.Span)}@{row.Index}")];
    }
}
