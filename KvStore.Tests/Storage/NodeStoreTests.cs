using Google.Protobuf;
using KvStore.Storage;
using KvStore.Tests.Simulation;

namespace KvStore.Tests.Storage;

/// <summary>Tests the store on real RocksDB, which the simulation replaces with an in-memory engine.</summary>
public sealed class NodeStoreTests : IDisposable
{
    private readonly TemporaryFolder _folder = new();

    private string DatabasePath => Path.Combine(_folder.Path, "db");

    private string SyncedSequencePath => Path.Combine(DatabasePath, "synced");

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void A_restart_recovers_the_log_and_the_state_machine_and_makes_every_entry_visible()
    {
        string storeId;
        using (var store = Open())
        {
            storeId = store.StoreId;
            Append(store, 1, 3);
            Append(store, 4, 2);
            store.State.Apply(3, maxEntries: 100);
            Append(store, 6, 1);
            store.Commit(new HardState(Term: 7, VotedFor: "follower2"));
        }

        using var reopened = Open();

        Assert.Equal(
            (storeId, 3L, 1L, 6L),
            (reopened.StoreId, reopened.State.AppliedIndex, reopened.Bounds.FirstIndex, reopened.State.LastIndex));
        Assert.Equal((7, "follower2"), (reopened.Log.HardState.Term, reopened.Log.HardState.VotedFor));
        Assert.Equal(["k0=v6@6", "k1=v4@4", "k2=v5@5"], DescribeState(reopened));
        Assert.Equal(("v4", 4), Read(reopened, "k1"));
        Assert.Equal(6, reopened.State.Idempotency.Find("id6")!.Index);
        Assert.Equal(2, reopened.State.Idempotency.Find("id2")!.Index);
    }

    [Fact]
    public void Term_starts_survive_restarts()
    {
        TermStart[][] termLists =
            [[], [new(1, 1), new(2, 5)], [new(1, 1), new(3, 4), new(4, 6)], [new(1, 1), new(5, 4)], [new(1, 1)]];
        for (var i = 0; i < termLists.Length; i++)
        {
            using var store = Open();
            Assert.Equal(termLists[i], store.Log.HardState.Terms);
            store.Commit(store.Log.HardState with { Terms = termLists[Math.Min(i + 1, termLists.Length - 1)] });
        }
    }

    [Fact]
    public void Truncating_inside_a_batch_keeps_its_prefix_and_archives_the_rest()
    {
        using (var store = Open())
        {
            Append(store, 1, 2);
            Append(store, 3, 4);
            store.Truncate(4);
            Append(store, 5, 1, term: 2);
        }

        using var reopened = Open();

        Assert.Equal(5, reopened.State.LastIndex);
        Assert.Equal([1, 1, 1, 1, 2], Enumerable.Range(1, 5).Select(index => reopened.ReadEntry(index)!.Term));
        Assert.Null(reopened.State.Idempotency.Find("id6"));
        var archived = File.ReadAllLines(Assert.Single(Directory.GetFiles(Path.Combine(_folder.Path, "cut"))));
        Assert.Equal(2, archived.Length);
        Assert.Contains("""{"version":6,"term":1,"key":"k0","value":"v6"}""", archived);
    }

    [Fact]
    public void Log_reads_return_exactly_the_requested_range()
    {
        using var store = Open();
        Append(store, 1, 5);
        Append(store, 6, 5);

        Assert.Equal([4], DecodeIndexes(store.Log.Read(4, 4)));
        Assert.Equal([4, 5, 6, 7], DecodeIndexes(store.Log.Read(4, 7)));
        Assert.Equal([8, 9, 10], store.Log.PrepareEntryRead(8)()!.Select(entry => entry.Index));
    }

    [Fact]
    public void A_torn_wal_tail_is_dropped_and_earlier_entries_survive()
    {
        byte[] synced;
        using (var store = Open())
        {
            Append(store, 1, 3);
            using var file = File.Open(SyncedSequencePath, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
            synced = new byte[file.Length];
            file.ReadExactly(synced);
            Append(store, 4, 3);
        }

        // Simulate a crash during the second fsync.
        File.WriteAllBytes(SyncedSequencePath, synced);

        using (var wal = File.OpenWrite(FindWalFile()))
        {
            wal.SetLength(wal.Length - 5);
        }

        using var reopened = Open();
        Assert.Equal(3, reopened.State.LastIndex);
    }

    [Fact]
    public void A_store_that_has_lost_synced_writes_refuses_to_open()
    {
        using (var store = Open())
        {
            Append(store, 1, 3);
            Append(store, 4, 3);
        }

        var wal = File.ReadAllBytes(FindWalFile());
        wal[wal.Length / 2] ^= 1;
        File.WriteAllBytes(FindWalFile(), wal);

        Assert.Contains("is corrupt", Assert.Throws<CorruptionException>(Open).Message);

        // The failed attempt must not have erased the evidence.
        Assert.Contains("is corrupt", Assert.Throws<CorruptionException>(Open).Message);
    }

    [Fact]
    public void A_snapshot_replaces_the_log_and_the_state_machine_atomically()
    {
        using var otherFolder = new TemporaryFolder();
        using var leader = NodeStore.Open(otherFolder.Path, "leader");
        Append(leader, 1, 50);
        leader.State.Apply(40, maxEntries: 100);
        using (var store = Open())
        {
            Append(store, 1, 2);
            store.State.Apply(1, maxEntries: 100);
            using var snapshot = leader.OpenSnapshot(chunkBytes: 10);
            var chunk = new SnapshotChunk();
            while (!chunk.IsLast)
            {
                Assert.Equal(("v2", 2), Read(store, "k2")); // Readers see the old state until the commit.
                chunk = snapshot.ReadChunk();
                store.Snapshots.AddChunk(chunk);
            }

            Assert.Equal(("v2", 2), Read(store, "k2"));
            Assert.Equal(["k1=v1@1", "k2=v2@2"], DescribeState(store));
            store.Commit(null);
            Assert.Equal(("v38", 38), Read(store, "k2"));
            Append(store, 41, 1);
        }

        using var reopened = Open();

        Assert.Equal(
            (40L, 41L, 41L), (reopened.State.AppliedIndex, reopened.Bounds.FirstIndex, reopened.State.LastIndex));
        Assert.Equal(["k0=v39@39", "k1=v40@40", "k2=v41@41"], DescribeState(reopened));
        Assert.Equal(17, reopened.State.Idempotency.Find("id17")!.Index);
    }

    [Fact]
    public void A_snapshot_carries_ttls_and_types_and_discards_an_aborted_snapshot()
    {
        using var otherFolder = new TemporaryFolder();
        using var leader = NodeStore.Open(otherFolder.Path, "leader");
        Append(leader, CreateWrite(1, "expiring", expiresAtMs: 5));
        Append(leader, new Entry(CreateWrite(2, "set")) { Type = DataType.Set });
        leader.State.Apply(2, maxEntries: 100);
        using (var store = Open())
        {
            // The aborted snapshot is large enough that some of its rows are ingested and others are still buffered.
            for (var number = 0; number < 34; number++)
            {
                var row = Handmade.Block($"aborted{number:00}", new byte[1 << 20]);
                store.Snapshots.AddChunk(new SnapshotChunk { Index = 1, Number = number, RawBlocks = { row } });
            }

            using var snapshot = leader.OpenSnapshot(chunkBytes: 1_000);
            store.Snapshots.AddChunk(snapshot.ReadChunk());
            store.Commit(null);

            Assert.Equal(["expiring"], FindExpired(store, nowMs: 5));
            Assert.Equal(DataType.Set, store.State.Visible.Read("set"u8).Type);

            // Wine lists a deleted hard link for as long as the file is open under another name.
            if (!OperatingSystem.IsWindows())
            {
                Assert.Empty(Directory.GetFiles(Path.Combine(DatabasePath, "incoming")));
            }
        }

        Assert.Empty(Directory.GetFiles(Path.Combine(DatabasePath, "incoming")));
        using var reopened = Open();

        Assert.Equal(["expiring=v1@1", "set=v2@2"], DescribeState(reopened));
    }

    [Fact]
    public void The_expiry_index_of_a_snapshot_is_in_order_across_ingestions_and_omits_an_aborted_snapshot()
    {
        const int KeyCount = 34; // The first 32 fill one ingestion.
        using (var store = Open())
        {
            store.State.MinIngestRows = 1;
            foreach (var prefix in new[] { "aborted", "k" })
            {
                for (var number = 0; number < KeyCount; number++)
                {
                    var row = Handmade.Block($"{prefix}{number:00}", new byte[1 << 20], expiresAtMs: KeyCount - number);
                    var isLast = prefix == "k" && number == KeyCount - 1;
                    store.Snapshots.AddChunk(
                        new() { Index = 1, Number = number, RawBlocks = { row }, IsLast = isLast });
                }
            }

            store.Commit(null);
        }

        using var reopened = Open();

        Assert.Equal(
            Enumerable.Range(0, KeyCount).Reverse().Select(number => $"k{number:00}"),
            FindExpired(reopened, nowMs: KeyCount, maxCount: 100));
    }

    [Fact]
    public void A_partial_snapshot_is_deleted_once_the_state_machine_has_passed_its_index()
    {
        var disk = new MemoryDisk();
        using var store = NodeStore.Open(new MemoryEngine(disk), "node", new Random(1));

        // The row is large enough to be ingested at once.
        var row = Handmade.Block("abandoned", new byte[32 << 20]);
        store.Snapshots.AddChunk(new SnapshotChunk { Index = 2, RawBlocks = { row } });
        Append(store, 1, 3);
        store.State.Apply(1, maxEntries: 100);
        store.Commit(null);
        Assert.Equal(1, disk[ColumnFamily.StateB].Count);

        store.State.Apply(3, maxEntries: 100);
        store.Commit(null);

        Assert.Equal(0, disk[ColumnFamily.StateB].Count);
        Assert.Equal(["k0=v3@3", "k1=v1@1", "k2=v2@2"], DescribeState(store));
    }

    [Fact]
    public void Snapshots_and_backups_during_an_apply_have_exactly_the_idempotency_keys_up_to_their_index()
    {
        const int ChunkBytes = 32 << 10;
        using var store = Open();
        Append(store, 1, 4);
        store.State.Apply(2, maxEntries: 100);
        store.State.BeginApply(4, maxEntries: 100, out _);

        using var snapshot = store.OpenSnapshot(ChunkBytes);
        using var appliedBackup = store.OpenAppliedBackup(nowMs: 5, ChunkBytes);
        using var backup = store.OpenBackup(timeMs: 5, ChunkBytes);

        Assert.Equal(["id1", "id2"], snapshot.ReadChunk().Idempotency.Select(row => row.Key));
        Assert.Equal(["id1", "id2"], appliedBackup.ReadChunk().Idempotency.Select(row => row.Key));
        Assert.Equal(["id1", "id2", "id3", "id4"], backup.ReadChunk().Idempotency.Select(row => row.Key));
    }

    [Fact]
    public void Log_compaction_deletes_only_whole_files()
    {
        using (var store = Open())
        {
            for (var index = 1; index <= 100; index++)
            {
                Append(store, index, 1);
            }

            store.State.Apply(90, maxEntries: 100);
            Assert.Equal(0, store.Log.DurableAppliedIndex); // The apply is not synced, so recovery still needs the log.
            store.Commit(new HardState());
            Assert.Equal(90, store.Log.DurableAppliedIndex);
            store.Log.Compact(91);
        }

        using var reopened = Open();

        // The compacted rows were too few to fill a file of their own, so they are still in the log.
        Assert.Equal((1L, 100L), (reopened.Bounds.FirstIndex, reopened.State.LastIndex));
    }

    [Theory]
    [InlineData(101, 90)]
    [InlineData(91, 91)] // No rows follow the gap.
    public void Stale_rows_before_a_compaction_gap_are_ignored(int last, int applied)
    {
        var disk = new MemoryDisk();
        using (var store = NodeStore.Open(new MemoryEngine(disk), "node", new Random(1)))
        {
            for (var index = 1; index <= last; index++)
            {
                Append(store, index, 1);
            }

            store.State.Apply(applied, maxEntries: 100);
            store.Commit(new HardState());
            store.Log.Compact(applied + 1);
            Assert.Equal(1 + last - applied, disk[ColumnFamily.Log].Count);
        }

        using var reopened = NodeStore.Open(new MemoryEngine(disk), "node", new Random(1));
        Assert.Equal((applied + 1L, (long)last), (reopened.Bounds.FirstIndex, reopened.State.LastIndex));
    }

    [Fact]
    public void Key_counts_are_correct_after_a_crash_during_the_recovery_from_an_interrupted_ingestion()
    {
        var disk = new MemoryDisk();
        using (var store = NodeStore.Open(new MemoryEngine(disk), "node", new Random(1)))
        {
            var rows = RowBlock.Pack([CreateWrite(1, "a").GetRow(0), CreateWrite(1, "b").GetRow(0)]);
            var entry = new Entry { Index = 1, Term = 1, PackedRows = rows }.WithReplaced(store);
            store.State.Add(entry);
            store.Log.Append(new LogSlice(1, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
            store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
            store.State.MakeVisible(1);

            // The first fsync records the intent, and the second ingests the rows.
            store.State.MinIngestRows = 1;
            disk.NextSync = new Queue<SyncOutcome>([SyncOutcome.Succeeds, SyncOutcome.CrashesAfterSync]).Dequeue;
            Assert.Throws<SimulatedCrashException>(() => store.State.Apply(1, maxEntries: 100));
        }

        // Recovery syncs nothing, so the seed determines how many of its batches survive the second crash.
        Assert.All(Enumerable.Range(0, 10), seed =>
        {
            var copy = disk.Copy();
            NodeStore.Open(new MemoryEngine(copy), "node", new Random(1)).Dispose();
            copy.Crash(new Random(seed));

            using var recovered = NodeStore.Open(new MemoryEngine(copy), "node", new Random(1));
            Assert.Equal((1L, 2L), (recovered.State.AppliedIndex, recovered.State.Cache.Entries.AppliedCounts[0].Keys));
        });
    }

    [Fact]
    public void The_recovery_of_an_ingestion_in_several_batches_keeps_its_intent()
    {
        var disk = new MemoryDisk();
        using (var store = NodeStore.Open(new MemoryEngine(disk), "node", new Random(1)))
        {
            store.State.TryStopIndexing();
            for (var index = 1; index <= 2; index++)
            {
                var rows = RowBlock.Pack([new StateRow((byte[])[(byte)index], 0, new byte[9 << 20])]);
                var entry = new Entry { Index = index, Term = 1, PackedRows = rows, Replaced = ByteString.CopyFrom(0) };
                var slice = new LogSlice(index, 1, new EntryBatch { Entries = { entry } }.ToByteString());
                store.State.Add(slice);
                store.Log.Append(slice);
                store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
                store.State.MakeVisible(index);
            }

            // The first fsync records the intent, and the second ingests the rows.
            disk.NextSync = new Queue<SyncOutcome>([SyncOutcome.Succeeds, SyncOutcome.CrashesAfterSync]).Dequeue;
            Assert.Throws<SimulatedCrashException>(() => store.State.Apply(2, maxEntries: 100));
        }

        disk.NextSync = () => SyncOutcome.CrashesAfterSync;
        Assert.Throws<SimulatedCrashException>(() => NodeStore.Open(new MemoryEngine(disk), "node", new Random(1)));
        disk.NextSync = () => SyncOutcome.Succeeds;

        using var recovered = NodeStore.Open(new MemoryEngine(disk), "node", new Random(1));
        Assert.Equal((2, 2), (recovered.State.AppliedIndex, recovered.State.CountKeys()));
    }

    [Fact]
    public void A_restored_backup_has_all_entries_and_belongs_to_no_cluster_or_node()
    {
        using var otherFolder = new TemporaryFolder();
        using var store = Open();
        Append(store, 1, 9);
        store.State.Apply(4, maxEntries: 100);
        store.Commit(new HardState(Term: 3, ClusterId: "c") { Terms = [new TermStart(1, 1)] });

        using (var backup = store.OpenBackup(timeMs: 5, chunkBytes: 32 << 10))
        using (var restored = NodeStore.Open(otherFolder.Path, nodeId: null))
        {
            restored.Restore(backup.ReadChunk());
        }

        using var copy = NodeStore.Open(otherFolder.Path, "leader");

        Assert.Equal((9L, 9L, 10L), (copy.State.AppliedIndex, copy.State.LastIndex, copy.Bounds.FirstIndex));
        Assert.Equal(DescribeState(store), DescribeState(copy));
        var hardState = copy.Log.HardState;
        Assert.Equal((1, "", 5), (hardState.Term, hardState.ClusterId, hardState.ClusterTimeMs));
        Assert.Equal([new TermStart(1, 1)], copy.Log.HardState.Terms);
        Assert.Equal(9, copy.State.Idempotency.Find("id9")!.Index);
        Assert.NotEqual(store.StoreId, copy.StoreId);
    }

    [Theory]
    [InlineData("CURRENT")]
    [InlineData("MANIFEST-*")]
    [InlineData("*.log")]
    public void A_corrupt_store_refuses_to_open_however_often_it_is_tried(string file)
    {
        using (var store = Open())
        {
            for (var index = 1; index <= 50; index++)
            {
                Append(store, index, 1);
            }
        }

        var path = Directory.GetFiles(DatabasePath, file).MaxBy(path => new FileInfo(path).Length)!;
        var bytes = File.ReadAllBytes(path);
        bytes.AsSpan(bytes.Length / 2, Math.Min(8, bytes.Length / 2)).Fill(0x5A);
        File.WriteAllBytes(path, bytes);

        for (var attempt = 0; attempt < 3; attempt++)
        {
            Assert.Throws<CorruptionException>(() => Open().Dispose());
        }
    }

    [Fact]
    public void A_store_owned_by_another_node_is_rejected()
    {
        Open().Dispose();

        var error = Assert.Throws<StorageException>(() => NodeStore.Open(_folder.Path, "follower1"));
        Assert.Contains("Set NODE_ID=node", error.Message);
        Open().Dispose(); // The failed attempt has released the database lock.
    }

    [Fact]
    public void The_expiry_index_finds_exactly_the_expired_keys()
    {
        using (var store = Open())
        {
            Append(
                store,
                CreateWrite(1, "a", expiresAtMs: 100),
                CreateWrite(2, "b", expiresAtMs: 200),
                CreateWrite(3, "c", expiresAtMs: 100),
                CreateWrite(4, "d", expiresAtMs: 100));
            store.State.Apply(4, maxEntries: 100);
            Append(store, CreateWrite(5, "c"));
            store.State.Apply(5, maxEntries: 100);
            Append(store, CreateWrite(6, "d")); // Not applied yet.
        }

        using var reopened = Open();

        Assert.Equal(["a"], FindExpired(reopened, nowMs: 199));
        Assert.Equal(["a", "b"], FindExpired(reopened, nowMs: 200));
        using (var view = reopened.State.OpenView(reopened.State.LastIndex, prefixOnly: false, nowMs: 100))
        {
            Assert.Equal(["b", "c", "d"], view.Rows().Select(row => Encoding.UTF8.GetString(row.Key.Span)));
            Assert.Equal(3, view.AllRows(new byte[] { 0 }).Count()); // The scan skips the expiry index.
        }

        // Truncation removes the write that had cleared the TTL of "d".
        reopened.Truncate(5);
        Assert.Equal(["a", "d"], FindExpired(reopened, nowMs: 199));
    }

    [Fact]
    public void Keys_whose_deletion_is_already_logged_do_not_hide_other_expired_keys()
    {
        using var store = Open();
        Append(store, [.. Enumerable.Range(1, 6).Select(i => CreateWrite(i, $"k{i}", expiresAtMs: 100 + i))]);
        store.State.Apply(6, maxEntries: 100);
        var deletions = Enumerable.Range(1, 3).Select(i =>
            new Entry { Index = 6 + i, Term = 1, Key = ByteString.CopyFromUtf8($"k{i}"), IsDelete = true });
        Append(store, [.. deletions]);

        Assert.Equal(["k4", "k5"], FindExpired(store, nowMs: 200, maxCount: 2));
    }

    [Fact]
    public void An_open_view_keeps_a_disposed_database_open_and_later_reads_fail()
    {
        var store = Open();
        Append(store, 1, 3);
        store.State.Apply(3, maxEntries: 100);
        using (var view = store.State.OpenAppliedView())
        {
            using var rows = view.Rows().GetEnumerator();
            Assert.True(rows.MoveNext());
            store.Dispose();

            Assert.True(rows.MoveNext());
        }

        Assert.Throws<StorageException>(() => store.State.Visible.Read("uncached"u8));
        using var reopened = Open(); // Succeeds only if disposing the view has closed the database.
    }

    [Fact]
    public void Expiry_index_rows_cannot_be_read_as_keys()
    {
        const long ExpiresAtMs = 0x0000020101010101; // Chosen so that the index key is valid UTF-8.
        using var store = Open();
        Append(store, CreateWrite(1, "a", expiresAtMs: ExpiresAtMs));
        store.State.Apply(1, maxEntries: 100);

        Assert.Null(store.State.Visible.Read("\0\0\0\u0002\u0001\u0001\u0001\u0001\u0001a"u8).Value);
        using var view = store.State.OpenView(1, prefixOnly: false, nowMs: 0);
        Assert.Equal("a", Encoding.UTF8.GetString(Assert.Single(view.AllRows(new byte[1])).Key.Span));
    }

    [Fact]
    public void The_writes_of_an_entry_become_visible_atomically()
    {
        using var store = Open();
        Append(store, 1, 2);
        var rows = RowBlock.Pack([CreateWrite(3, "k1").GetRow(0), CreateWrite(3, "k2").GetRow(0)]);
        var entry = new Entry { Index = 3, Term = 1, PackedRows = rows }.WithReplaced(store);
        store.State.Add(entry);
        store.Log.Append(new LogSlice(3, 1, new EntryBatch { Entries = { entry } }.ToByteString()));
        Assert.Equal(["k1=v1@1", "k2=v2@2"], DescribeState(store));

        store.State.MakeVisible(3);
        Assert.Equal(["k1=v3@3", "k2=v3@3"], DescribeState(store));

        store.Commit(null);
        store.State.Apply(3, maxEntries: 100);
        Assert.Equal(["k1=v3@3", "k2=v3@3"], DescribeState(store));
        Assert.Equal(("v3", 3), Read(store, "k2"));
    }

    [Fact]
    public void A_cached_row_is_not_returned_after_its_key_changes()
    {
        using var store = Open();
        for (var index = 1; index <= 9; index++)
        {
            Append(store, index, 1);
            Assert.Equal(($"v{index}", index), Read(store, $"k{index % 3}"));

            store.State.Apply(index, maxEntries: 100);

            Assert.Equal(($"v{index}", index), Read(store, $"k{index % 3}"));
            Assert.Equal(index, store.State.LogTail.Read(Encoding.UTF8.GetBytes($"k{index % 3}")).Position.Index);
        }
    }

    [Fact]
    public void A_read_that_misses_a_key_fails_validation_if_the_key_is_created_and_applied_during_the_read()
    {
        var disk = new MemoryDisk();
        using var store = NodeStore.Open(new MemoryEngine(disk), "node", new Random(1));
        store.Commit(new HardState { Terms = [new TermStart(1, 1)] });
        disk.OnReadCompleted = () =>
        {
            disk.OnReadCompleted = () => { };
            Append(store, CreateWrite(1, "k"));
            Read(store, "k"); // Only a key that has been read stays cached.
            store.State.Apply(1, maxEntries: 100);
        };
        var txn = new Transaction(store.State.LogTail);
        txn.Begin(nowMs: 0);

        var read = txn.Read("k"u8);

        Assert.Null(read.Value);
        Assert.Equal(store.State.LogTail.Read("k"u8).Position, read.Position);
        Assert.False(txn.Validate(nowMs: 0));
    }

    [Fact]
    public void Cache_only_reads_distinguish_a_cache_miss_from_a_missing_key()
    {
        var id = ByteString.CopyFrom([.. Enumerable.Repeat((byte)1, ElementRow.IdBytes)]);
        using (var store = Open())
        {
            var element = CreateWrite(4, "");
            element.Key = ByteString.CopyFrom(ElementRow.CreateKey(id.Span, "element"u8));
            Append(store, 1, 3);
            Append(store, element);
            store.State.Apply(4, maxEntries: 100);
        }

        using var reopened = Open();

        Assert.True(reopened.State.Visible.Read("k1"u8, cacheOnly: true).IsNotCached);
        Assert.Throws<ExecutionInterruptedException>(() => ScanElements(cacheOnly: true));
        Assert.False(reopened.State.Visible.Read("absent"u8, cacheOnly: true).IsNotCached);
        Assert.Single(ScanElements(cacheOnly: false));
        Assert.Single(ScanElements(cacheOnly: true));
        Assert.NotNull(reopened.State.Visible.Read("k1"u8, cacheOnly: true).Value);

        List<Row> ScanElements(bool cacheOnly)
        {
            var txn = new Transaction(reopened.State.Visible);
            txn.Budget.IsCacheOnly = cacheOnly;
            txn.Begin(nowMs: 0);
            return [.. txn.OpenRows(id, version: 4).Scan(KeyRange.All)];
        }
    }

    [Fact]
    public void A_view_is_cheap_to_open_and_contains_what_was_visible_at_that_time()
    {
        const int Entries = 1_000;
        using var store = Open();
        Append(store, 1, Entries);
        var hidden = CreateWrite(Entries + 1, "k0");
        store.State.Add(hidden.WithReplaced(store));
        store.Log.Append(new LogSlice(hidden.Index, 1, new EntryBatch { Entries = { hidden } }.ToByteString()));
        store.Commit(null);

        var before = GC.GetAllocatedBytesForCurrentThread();
        using var view = store.State.OpenView(Entries, prefixOnly: false, nowMs: 0);

        // Opening the view only copies references. Sorting is left to the thread that reads it.
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 20 * Entries);
        store.State.MakeVisible(hidden.Index);
        store.State.Apply(hidden.Index, maxEntries: 2 * Entries);

        Assert.Equal(
            ["k0@999", "k1@1000", "k2@998"],
            view.Rows().Select(row => $"{Encoding.UTF8.GetString(row.Key.Span)}@{row.Index}"));
    }

    private NodeStore Open() => NodeStore.Open(_folder.Path, "node");

    private string FindWalFile() =>
        Directory.GetFiles(DatabasePath, "*.log").MaxBy(path => new FileInfo(path).Length)!;

    // Appends one batch in which the entry at index i sets "k{i % 3}" to "v{i}".
    private static void Append(NodeStore store, int first, int count, long term = 1) =>
        Append(store, [.. Enumerable.Range(first, count).Select(index => CreateWrite(index, $"k{index % 3}", term))]);

    private static Entry CreateWrite(long index, string key, long term = 1, long expiresAtMs = 0) => new()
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
        Array.ForEach(entries, entry => store.State.Add(entry.WithReplaced(store)));
        store.Log.Append(
            new LogSlice(entries[0].Index, entries.Length, new EntryBatch { Entries = { entries } }.ToByteString()));
        store.Commit(null);
        Array.ForEach(entries, entry => store.State.MakeVisible(entry.Index));
    }

    private static IEnumerable<string> FindExpired(NodeStore store, long nowMs, int maxCount = 10) =>
        ActiveExpiration.FindExpired(store.State.LogTail, nowMs, maxCount, out _).Select(Encoding.UTF8.GetString);

    private static IEnumerable<long> DecodeIndexes(ByteString batch) =>
        EntryBatch.Parser.ParseFrom(batch).Entries.Select(entry => entry.Index);

    private static (string Value, long Index) Read(NodeStore store, string key)
    {
        var read = store.State.Visible.Read(Encoding.UTF8.GetBytes(key));
        return (Encoding.UTF8.GetString(read.Value!.Value.Span), read.Position.Index);
    }

    // Returns the visible keyspace as "key=value@index".
    private static List<string> DescribeState(NodeStore store)
    {
        using var view = store.State.OpenView(store.State.LastIndex, prefixOnly: false, nowMs: 0);
        return [.. view.Rows().Select(row =>
            $"{Encoding.UTF8.GetString(row.Key.Span)}={Encoding.UTF8.GetString(row.Value.Span)}@{row.Index}")];
    }
}
