using Google.Protobuf;
using KvStore.Backup;
using KvStore.Node.Configuration;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Tests.Backup;
using KvStore.Transport;

namespace KvStore.Tests.Simulation;

/// <summary>Scenarios with continuous backups. The oracle checks the contents of every restored store.</summary>
public sealed class BackupScenarioTests
{
    private const int MaxUnarchivedLogBytes = 8_000;

    private readonly Scenario _cluster = new(limits: new RaftLimits
    {
        RetainedLogBytes = 200,
        MaxUnarchivedLogBytes = MaxUnarchivedLogBytes,
        MaxEntryBytes = 400,
        FragmentBytes = 100,
        MinWindowFragments = 1,
    });

    private BackupWorkload Backups => _cluster.World.Backups!;

    private MemoryBackupTarget Target => Backups.Storage.Contents;

    private long LastIndex => _cluster.LastIndexOf(_cluster.Leader);

    private bool IsAlarmRaised => _cluster.World.Leader!.Replica!.Alarms.IsActive(AlarmKind.Backup);

    /// <summary>The scenario for <see cref="InjectedBug.ArchivesUncommittedEntries"/>.</summary>
    internal static void WriteToIsolatedLeader(Scenario cluster)
    {
        var backups = new BackupWorkload(cluster.World, options => options);
        cluster.Wait(3);
        cluster.Partition("leader | follower1 follower2 follower3 follower4 follower5");
        cluster.Write("leader");
        cluster.Wait(2);
        backups.Restore(new RestorePoint());
    }

    [Fact]
    public void A_leader_that_may_have_been_replaced_takes_no_snapshot()
    {
        StartBackups();
        _cluster.Partition("leader | follower1 follower2 follower3 follower4 follower5");

        var request = Backups.GetAgent("leader").TakeSnapshotAsync();
        _cluster.Wait(_cluster.World.Options.WriteTimeout.TotalSeconds + 5);

        Assert.Contains("still the leader", Assert.Throws<BackupException>(() => Complete(request)).Message);
    }

    [Fact]
    public void A_restore_by_time_ends_before_the_first_later_write()
    {
        StartBackups();
        _cluster.Write("leader", count: 3);
        var (index, time) = (LastIndex, _cluster.World.Time.GetUtcNow());
        _cluster.Wait(0.1);
        _cluster.Write("leader", count: 3);
        _cluster.Wait(2);

        Assert.Equal(index, Backups.Restore(new RestorePoint(time)).Index);
        Assert.Equal(LastIndex, Backups.Restore(new RestorePoint()).Index);
        AssertRefused(new RestorePoint(time.AddHours(-1)), "before the oldest snapshot");
        AssertRefused(new RestorePoint(time.AddHours(1)), "after the end");
        AssertRefused(new RestorePoint(Index: LastIndex + 1), "after the end");
        AssertRefused(new RestorePoint(ClusterId: "other"), "no backups of cluster other");
    }

    [Fact]
    public void Every_index_within_a_large_write_can_be_restored()
    {
        StartBackups();
        var firstIndex = LastIndex;
        _cluster.World.Network.MaxDelayMs = 50;
        var large = new SimulatedCommand(1_000, [("large", KeyOperation.ChangeScores)]) { MemberBytes = 900 };
        _cluster.Submit("leader", large);
        _cluster.Write("leader", count: 10);
        _cluster.Wait(5);

        Assert.True(_cluster.World.Counts.Get("fragment Last") > 0);
        for (var index = firstIndex; index <= LastIndex; index++)
        {
            Backups.Restore(new RestorePoint(Index: index));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)] // The write has no rows.
    public void A_write_whose_reply_is_logged_in_pieces_can_be_restored(bool deletesAll)
    {
        StartBackups();
        _cluster.Write("leader");
        var firstIndex = LastIndex;
        var command = new SimulatedCommand(1_000, [("key", deletesAll ? KeyOperation.DeleteAll : KeyOperation.Put)]);
        using var receipts = new ReceiptWriter(new RelayAttempt(7, Number: 1, _cluster.GetRaft("leader").Term));
        var knowledge = _cluster.World.Oracle.CaptureClientKnowledge(command.Keys);
        _cluster.Submit("leader", command, relayed: new(command, knowledge, 1, receipts) { PaddedBytes = 500 });
        _cluster.Wait(5);

        Assert.True(LastIndex > firstIndex + 5);
        for (var index = firstIndex; index <= LastIndex; index++)
        {
            Backups.Restore(new RestorePoint(Index: index));
        }
    }

    [Fact]
    public void An_idle_cluster_sends_no_requests()
    {
        StartBackups(options => options with { PruneInterval = TimeSpan.FromHours(1) });
        _cluster.Write("leader");
        _cluster.Wait(2);
        var requestCount = Backups.Storage.RequestCount;

        _cluster.Wait(60);

        Assert.Equal(requestCount, Backups.Storage.RequestCount);
        Assert.Equal(TimeSpan.Zero, Backups.GetAgent("leader").ArchiveLag);
    }

    [Fact]
    public void Small_segments_are_merged()
    {
        StartBackups(options => options with { MaxSmallSegments = 10 });
        WriteEverySecond(35);

        Assert.InRange(Backups.History.Segments.Count, 4, 12);
        Assert.Equal(LastIndex, Assert.Single(Backups.History.Ranges).LastIndex);
    }

    [Fact]
    public void Followers_keep_the_log_that_a_failed_leader_has_not_archived()
    {
        StartBackups();
        Backups.Storage.Fault = BackupStorageFault.Down;
        _cluster.Write("leader", count: 50);
        _cluster.Wait(2); // Only the entries that are applied before the election's fsync can be compacted.
        _cluster.Crash("leader");
        Backups.Storage.Fault = BackupStorageFault.None;
        _cluster.Wait(15);

        Assert.Single(Backups.History.Snapshots);
        Assert.Equal(LastIndex, Assert.Single(Backups.History.Ranges).LastIndex);
        Assert.All(
            _cluster.World.Machines.Skip(1), machine => Assert.True(machine.Replica!.Raft.FirstIndex > LastIndex - 10));
    }

    [Fact]
    public void A_dead_target_raises_the_alarm_and_leaves_a_gap_that_a_snapshot_closes()
    {
        StartBackups();
        Backups.Storage.Fault = BackupStorageFault.Down;
        var indexInGap = LastIndex + 10;
        _cluster.Write("leader", count: 400);

        Assert.True(IsAlarmRaised);
        Assert.True(Backups.GetAgent("leader").FailureCount > 0);
        Assert.True(Backups.GetAgent("leader").ArchiveLag > TimeSpan.FromSeconds(30));
        foreach (var raft in _cluster.World.Machines.Select(machine => machine.Replica!.Raft))
        {
            Assert.Equal(LastIndex, raft.LastIndex);
            Assert.InRange(raft.State.Log.BytesBetween(0, raft.LastIndex), 0, MaxUnarchivedLogBytes + 200);
        }

        Backups.Storage.Fault = BackupStorageFault.None;
        _cluster.Wait(20);

        Assert.False(IsAlarmRaised);
        Assert.True(new RestorePoint(Index: indexInGap).IsIn(Assert.Single(Backups.History.Gaps)));
        AssertRefused(new RestorePoint(Index: indexInGap), "in a gap");
        Assert.Equal(LastIndex, Backups.Restore(new RestorePoint()).Index);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_leader_that_is_elected_while_the_target_is_down_knows_how_old_the_backups_are(bool isRestarted)
    {
        StartBackups();
        _cluster.Wait(40);
        Backups.Storage.Fault = BackupStorageFault.Down;
        _cluster.Write("leader");
        _cluster.Wait(90);
        _cluster.Crash("leader");
        if (isRestarted)
        {
            _cluster.Start("leader");
        }

        _cluster.Wait(10);

        Assert.Equal(isRestarted, _cluster.Leader == "leader");
        Assert.InRange(Backups.GetAgent(_cluster.Leader).SnapshotAge!.Value.TotalSeconds, 140, 144);
        Assert.InRange(Backups.GetAgent(_cluster.Leader).ArchiveLag!.Value.TotalSeconds, 100, 103);
        Assert.True(IsAlarmRaised);
    }

    [Fact]
    public void After_a_restart_of_all_nodes_the_age_of_the_snapshot_is_unknown_until_the_target_responds()
    {
        StartBackups();
        Backups.Storage.Fault = BackupStorageFault.Down;
        _cluster.World.Machines.ForEach(machine => machine.Restart());
        _cluster.Wait(10);
        Assert.Null(Backups.GetAgent(_cluster.Leader).SnapshotAge);

        Backups.Storage.Fault = BackupStorageFault.None;
        _cluster.Wait(20);

        Assert.InRange(Backups.GetAgent(_cluster.Leader).SnapshotAge!.Value.TotalSeconds, 30, 34);
    }

    [Fact]
    public void A_damaged_snapshot_does_not_look_new_to_the_next_leader()
    {
        StartBackups();
        _cluster.Write("leader");
        var manifest = TakeSnapshot().Manifest!;
        _cluster.Wait(100);
        Target.Damage(manifest);
        Backups.Storage.Unreliable.Add(manifest);
        Backups.Storage.PartDelay = TimeSpan.FromHours(1); // Its replacement takes long.

        _cluster.Crash("leader");
        _cluster.Wait(10);

        Assert.InRange(Backups.GetAgent(_cluster.Leader).SnapshotAge!.Value.TotalSeconds, 110, 114);
    }

    [Fact]
    public void A_long_time_without_a_leader_raises_no_alarm()
    {
        StartBackups();
        _cluster.Partition("follower1 follower2 follower3");
        _cluster.Crash("leader");
        _cluster.Wait(60);
        _cluster.Heal();

        _cluster.WaitUntil(() => _cluster.World.Leader is { } leader
            && Backups.GetAgent(leader.Name).ArchiveLag is not null);

        Assert.False(IsAlarmRaised);
    }

    [Fact]
    public void A_gap_that_opens_during_a_long_snapshot_raises_the_alarm()
    {
        StartBackups();
        Backups.Storage.PartDelay = TimeSpan.FromHours(1);
        var request = Backups.GetAgent("leader").TakeSnapshotAsync();
        _cluster.Wait(2);

        Backups.Storage.Fault = BackupStorageFault.Down;
        _cluster.Write("leader", count: 400);
        Backups.Storage.Fault = BackupStorageFault.None;
        _cluster.Wait(20);

        Assert.False(request.IsCompleted);
        Assert.Contains("have a gap", Assert.Single(_cluster.World.Leader!.Replica!.Alarms.Active).Message);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_damaged_upload_that_cannot_be_deleted_does_not_hide_a_gap(bool isLeaderReplaced)
    {
        StartBackups();
        Backups.Storage.Fault = BackupStorageFault.Undeletable;
        var large = new SimulatedCommand(1_000, [("large", KeyOperation.ChangeScores)]) { MemberBytes = 900 };
        _cluster.Submit("leader", large);
        _cluster.WaitUntil(() => Backups.History.Segments.Count > 0);
        var index = Backups.History.Segments[0].LastIndex;
        DamageLastSegment();
        _cluster.WaitUntil(() => Backups.GetAgent("leader").FailureCount > 0);

        // Uncommitted entries push the segment's entries out of the log, so nothing lies between it and the next one.
        Backups.Storage.Fault = BackupStorageFault.Down;
        _cluster.DropEntriesAbove(index);
        _cluster.Write("leader", count: 300);
        Assert.Equal(index, _cluster.GetRaft("leader").CommitIndex);
        Assert.Equal(index + 1, _cluster.GetRaft("leader").FirstIndex);
        Backups.Storage.PartDelay = isLeaderReplaced ? TimeSpan.FromHours(1) : TimeSpan.Zero;
        Backups.Storage.Fault = BackupStorageFault.None;
        _cluster.Wait(10);
        _cluster.Heal();
        _cluster.Wait(20);
        if (isLeaderReplaced)
        {
            _cluster.Crash("leader");
            Backups.Storage.PartDelay = TimeSpan.Zero;
            _cluster.Wait(20);
        }

        Assert.Equal(LastIndex, Backups.Restore(new RestorePoint()).Index);
        Assert.Equal(2, Backups.History.Snapshots.Count);
        Assert.Contains(
            Backups.History.GapMarkers[^1].Source.Name,
            Retention.FindExpired(Backups.History, Backups.History.Snapshots[^1]));
    }

    [Fact]
    public void Late_uploads_of_the_first_leader_do_not_hide_a_gap()
    {
        StartBackups();
        var firstIndex = LastIndex + 1;
        Backups.Storage.Unlisted.UnionWith(Target.Objects.Keys);
        Backups.Storage.PartDelay = TimeSpan.FromHours(1);
        _cluster.Crash("leader");
        _cluster.Wait(15);

        // The second leader has found no backups. Now the snapshot arrives, and a segment that seems to continue it.
        Backups.Storage.Unlisted.Clear();
        var location = new BackupLocation(Target, _cluster.World.ClusterId, new Random(1));
        var slice = new LogSlice(firstIndex, (int)(LastIndex - firstIndex + 1), ByteString.Empty);
        Complete(LogSegment.WriteAsync(location, slice, _cluster.World.Time.NowMs, 0, TestRun.Token));
        DamageLastSegment();
        _cluster.Write(_cluster.Leader);
        _cluster.Wait(2);
        _cluster.Crash(_cluster.Leader);
        Backups.Storage.PartDelay = TimeSpan.Zero;
        _cluster.Wait(20);

        Assert.Equal(LastIndex, Backups.Restore(new RestorePoint()).Index);
    }

    [Fact]
    public void A_deposed_leader_leaves_it_to_its_successor_to_mark_a_gap()
    {
        // The old leader's agent sleeps until its log has been compacted.
        _ = new BackupWorkload(_cluster.World, options => options with { ArchiveInterval = TimeSpan.FromMinutes(4) });
        _cluster.Wait(3);
        var start = Assert.Single(Backups.History.GapMarkers);
        var index = LastIndex;
        _cluster.Partition("leader | follower1 follower2 follower3 follower4 follower5");
        _cluster.Wait(15);
        _cluster.Write(_cluster.Leader, count: 400);
        _cluster.Heal();
        _cluster.WaitUntil(() => _cluster.GetRaft("leader").FirstIndex > index + 1);
        Assert.NotNull(Backups.GetAgent("leader").ArchiveLag);

        _cluster.World.Machines.Skip(1).ToList().ForEach(machine => _cluster.Crash(machine.Name));
        _cluster.Wait(120);

        Assert.Null(Backups.GetAgent("leader").ArchiveLag);
        Assert.Equal([start], Backups.History.GapMarkers);
    }

    [Fact]
    public void A_new_leader_goes_on_after_a_damaged_segment_that_cannot_be_deleted()
    {
        StartBackups();
        _cluster.Write("leader");
        _cluster.Wait(2);
        DamageLastSegment();
        Backups.Storage.Fault = BackupStorageFault.Undeletable;
        _cluster.Crash("leader");
        _cluster.Wait(15);

        Assert.Equal(LastIndex, Backups.Restore(new RestorePoint()).Index);
    }

    [Fact]
    public void A_new_leader_replaces_a_last_segment_that_is_damaged()
    {
        StartBackups();
        _cluster.Write("leader");
        _cluster.Wait(2);
        DamageLastSegment();
        _cluster.Crash("leader");
        _cluster.Wait(15);

        Assert.Empty(Verify().Damaged);
        Assert.Equal(LastIndex, Backups.Restore(new RestorePoint()).Index);
    }

    [Fact]
    public void Archiving_asks_for_a_new_target_if_the_last_segment_is_too_old_to_read()
    {
        StartBackups();
        _cluster.Write("leader");
        _cluster.Wait(2);
        var entry = new Entry { Index = LastIndex + 1, Term = 1, TimeMs = _cluster.World.Time.NowMs, IsConfig = true };
        var location = new BackupLocation(Target, _cluster.World.ClusterId, new Random(1));
        var slice = new LogSlice(entry.Index, 1, new EntryBatch { Entries = { entry } }.ToByteString());
        var old =
            Complete(LogSegment.WriteAsync(location, slice, entry.TimeMs, FormatVersions.Oldest - 1, TestRun.Token));
        Backups.Storage.Unreliable.Add(old.Name);

        _cluster.Crash("leader");
        _cluster.Wait(30);

        var alarm = Assert.Single(_cluster.World.Leader!.Replica!.Alarms.Active);
        Assert.Matches("too old .* choose a new BACKUP_URL", alarm.Message);
        Assert.Contains(old.Name, Target.Objects.Keys);
    }

    [Fact]
    public void Archiving_stops_if_the_target_has_entries_that_the_cluster_has_lost()
    {
        StartBackups();
        _cluster.Write("leader");
        _cluster.Wait(2);
        var entry = new Entry { Index = LastIndex + 1, Term = 1, TimeMs = _cluster.World.Time.NowMs, IsConfig = true };
        var location = new BackupLocation(Target, _cluster.World.ClusterId, new Random(1));
        var slice = new LogSlice(entry.Index, 1, new EntryBatch { Entries = { entry } }.ToByteString());
        var segment =
            Complete(LogSegment.WriteAsync(location, slice, entry.TimeMs, FormatVersions.Latest, TestRun.Token));
        Backups.Storage.Unreliable.Add(segment.Name);
        var objectCount = Target.Objects.Count;

        _cluster.Crash("leader");
        _cluster.Wait(30);

        var alarm = Assert.Single(_cluster.World.Leader!.Replica!.Alarms.Active);
        Assert.Contains("choose a new BACKUP_URL", alarm.Message);
        Assert.Equal(objectCount, Target.Objects.Count);
    }

    [Fact]
    public void Archiving_stops_if_the_target_has_only_a_snapshot_that_is_ahead_of_the_cluster()
    {
        StartBackups();
        var location = new BackupLocation(Target, _cluster.World.ClusterId, new Random(1));
        var snapshot = BackupSnapshot.Create(
            location.ClusterId, location.Random, LastIndex + 5, _cluster.World.Time.NowMs);
        var part = Complete(snapshot.WritePartAsync(location, new SnapshotChunk(), TestRun.Token));
        Backups.Storage.Unreliable.Add(
            Complete(snapshot.WriteManifestAsync(location, [part], TestRun.Token)).Manifest!);

        _cluster.Crash("leader");
        _cluster.Wait(15);
        _cluster.Write(_cluster.Leader, count: 10);
        _cluster.Wait(20);

        Assert.Empty(Backups.History.Segments);
        var alarm = Assert.Single(_cluster.World.Leader!.Replica!.Alarms.Active);
        Assert.Contains("choose a new BACKUP_URL", alarm.Message);
    }

    [Fact]
    public void Snapshots_continue_while_the_target_refuses_deletions()
    {
        StartBackups(options => options with { MaxSmallSegments = 4, SnapshotInterval = TimeSpan.FromSeconds(20) });
        Backups.Storage.Fault = BackupStorageFault.Undeletable;

        WriteEverySecond(70);

        Assert.InRange(Backups.History.Snapshots.Count, 3, 5);
        Assert.True(Backups.GetAgent("leader").FailureCount > 0);
    }

    [Fact]
    public void Retries_of_a_refused_deletion_do_not_download_the_base_again()
    {
        StartBackups(options => options with
        {
            Retention = TimeSpan.FromSeconds(1),
            PruneInterval = TimeSpan.FromHours(1),
        });
        Backups.Storage.Fault = BackupStorageFault.Undeletable;
        WriteEverySecond(3);
        TakeSnapshot();
        var partCount = TakeSnapshot().Objects.Count - 1;
        _cluster.Wait(10);
        var downloadCount = Backups.Storage.PartDownloadCount;

        _cluster.Wait(60);

        Assert.True(IsAlarmRaised);
        Assert.InRange(Backups.Storage.PartDownloadCount - downloadCount, 0, partCount);

        Backups.Storage.Fault = BackupStorageFault.None;
        _cluster.Wait(15);

        Assert.Single(Backups.History.Snapshots);
    }

    [Fact]
    public void Retention_frees_space_while_the_target_is_too_full_for_a_snapshot()
    {
        StartBackups(options => options with
        {
            SnapshotInterval = TimeSpan.FromSeconds(10),
            Retention = TimeSpan.FromSeconds(30),
        });
        WriteEverySecond(25);
        var snapshots = Backups.History.Snapshots;
        Assert.True(snapshots.Count > 1);
        Backups.Storage.Fault = BackupStorageFault.Full;

        _cluster.Wait(90);

        Assert.True(IsAlarmRaised);
        Assert.Equal(snapshots[^1].Folder, Assert.Single(Backups.History.Snapshots).Folder);
        Assert.Equal(LastIndex, Backups.Restore(new RestorePoint()).Index);
    }

    [Fact]
    public void A_restore_falls_back_to_an_older_snapshot_and_verify_names_the_damage()
    {
        StartBackups();
        WriteEverySecond(3);
        var snapshot = TakeSnapshot();
        WriteEverySecond(3);
        var part = snapshot.Objects[^1].Name;
        Target.Damage(part);

        var result = Backups.Restore(new RestorePoint());

        Assert.Equal(LastIndex, result.Index);
        Assert.Equal(Backups.History.Snapshots[0].Index, result.SnapshotIndex);
        Assert.Contains(part, Assert.Single(result.Warnings));
        Assert.Equal(part, Assert.Single(Verify().Damaged).Name);
        Assert.Single(Verify().Intact.Snapshots);
    }

    [Theory]
    [InlineData("00000000")]
    [InlineData("ffffffff")]
    public void A_damaged_copy_of_a_manifest_does_not_hide_the_intact_one(string nonce)
    {
        StartBackups();
        var snapshot = Backups.History.Snapshots[0];
        Target.Objects[$"{VerifiedObjects.GetStem(snapshot.Manifest!)}-{nonce}-{snapshot.Manifest![^64..]}"] = [1, 2];

        Assert.Equal(snapshot.Index, Backups.Restore(new RestorePoint()).SnapshotIndex);
    }

    [Fact]
    public void A_damaged_segment_ends_what_can_be_restored()
    {
        StartBackups();
        WriteEverySecond(5);
        var segment = Backups.History.Segments[^2];
        Target.Damage(segment.Name);

        AssertRefused(new RestorePoint(), $"Restore to index {segment.FirstIndex - 1}");
        Assert.Equal(segment.FirstIndex - 1, Assert.Single(Verify().Intact.Ranges).LastIndex);
        Backups.Restore(new RestorePoint(Index: segment.FirstIndex - 1));
    }

    [Fact]
    public void A_restore_and_a_verification_follow_segments_that_are_merged_meanwhile()
    {
        StartBackups(options => options with { MaxSmallSegments = 6 });
        WriteEverySecond(3);
        var index = LastIndex;
        var before = Target.Objects.ToList();
        WriteEverySecond(6);
        var after = Target.Objects.ToList();
        Assert.NotEmpty(before.Except(after));
        Target.OnGet = _ => Replace(after);

        Replace(before);
        Assert.Equal(index, Backups.Restore(new RestorePoint()).Index);

        Replace(before);
        var result = Verify();
        Assert.Empty(result.Damaged);
        Assert.True(Assert.Single(result.Intact.Ranges).LastIndex >= index);

        void Replace(List<KeyValuePair<string, byte[]>> objects)
        {
            Target.Objects.Clear();
            objects.ForEach(item => Target.Objects.Add(item.Key, item.Value));
        }
    }

    [Fact]
    public void A_verification_finds_no_gap_where_retention_deletes_a_snapshot_and_its_log_meanwhile()
    {
        StartBackups();
        WriteEverySecond(3);
        var kept = TakeSnapshot();
        WriteEverySecond(3);
        var history = Backups.History;
        var expired = Retention.FindExpired(history, kept).ToList();
        Target.OnGet = name =>
        {
            if (name == history.Segments[0].Name)
            {
                expired.ForEach(item => Target.Objects.Remove(item));
            }
        };

        var result = Verify();

        Assert.Empty(result.Damaged);
        Assert.Empty(result.Intact.Gaps);
        Assert.Equal(kept.Index, Assert.Single(result.Intact.Ranges).FirstIndex);
    }

    [Theory]
    [InlineData("/part-", true)]
    [InlineData("/manifest-", false)]
    public void Retention_keeps_the_window_while_an_object_of_the_oldest_snapshot_is_missing(
        string kind, bool raisesAlarm)
    {
        StartBackups();
        WriteEverySecond(3);
        var earlyIndex = LastIndex;
        WriteEverySecond(3);
        TakeSnapshot();
        var oldest = Backups.History.Snapshots[0];
        var name = oldest.Objects.First(item => item.Name.Contains(kind, StringComparison.Ordinal)).Name;

        Backups.Storage.Unlisted.Add(name);
        _cluster.Wait(15);
        var wasAlarmRaised = IsAlarmRaised;
        Backups.Storage.Unlisted.Clear();
        _cluster.Wait(15);

        Assert.Equal(earlyIndex, Backups.Restore(new RestorePoint(Index: earlyIndex)).Index);
        Assert.Equal(raisesAlarm, wasAlarmRaised);
        Assert.False(IsAlarmRaised);
    }

    [Fact]
    public void Retention_leaves_the_parts_of_a_snapshot_that_a_former_leader_can_still_complete()
    {
        StartBackups();
        WriteEverySecond(3);
        var location = new BackupLocation(Target, _cluster.World.ClusterId, new Random(1));
        var late = BackupSnapshot.Create(location.ClusterId, location.Random, LastIndex, _cluster.World.Time.NowMs);
        var part = Complete(late.WritePartAsync(location, new SnapshotChunk(), TestRun.Token));

        WriteEverySecond(3);
        TakeSnapshot();

        Assert.Contains(part.Name, Target.Objects.Keys);
    }

    [Fact]
    public void Retention_finishes_a_deletion_that_was_interrupted()
    {
        StartBackups(options => options with { Retention = TimeSpan.FromSeconds(1) });
        var first = Backups.History.Snapshots[0];
        Backups.Storage.Fault = BackupStorageFault.Undeletable;
        WriteEverySecond(3);
        var kept = TakeSnapshot();
        _cluster.Wait(15);

        Target.Objects.Remove(first.Manifest!);
        Backups.Storage.Fault = BackupStorageFault.None;
        _cluster.Wait(15);

        Assert.Equal(kept.Folder, Assert.Single(Backups.History.AllSnapshots).Folder);
        Assert.DoesNotContain(Backups.History.Segments, segment => segment.LastIndex <= kept.Index);
    }

    [Fact]
    public void Retention_keeps_the_window_and_other_clusters_and_removes_the_rest()
    {
        var retention = TimeSpan.FromSeconds(20);
        StartBackups(options => options with { SnapshotInterval = TimeSpan.FromSeconds(10), Retention = retention });
        var other = Target.Objects.ToDictionary(
            item => item.Key.Replace(_cluster.World.ClusterId, "other", StringComparison.Ordinal), item => item.Value);
        other["notes.txt"] = [1];
        other.ToList().ForEach(item => Target.Objects.Add(item.Key, item.Value));
        var location = new BackupLocation(Target, _cluster.World.ClusterId, new Random(1));
        var abandoned = BackupSnapshot.Create(
            location.ClusterId, location.Random, LastIndex, _cluster.World.Time.NowMs);
        var orphan = Complete(abandoned.WritePartAsync(location, new SnapshotChunk(), TestRun.Token));
        AssertRefused(new RestorePoint(Index: LastIndex), "several clusters");

        WriteEverySecond(90);

        var history = Backups.History;
        Backups.Restore(new RestorePoint(_cluster.World.Time.GetUtcNow() - retention));
        Assert.InRange(history.Snapshots.Count, 3, 4);
        Assert.All(history.Segments, segment => Assert.True(segment.LastIndex > history.Snapshots[0].Index));
        Assert.DoesNotContain(orphan.Name, Target.Objects.Keys);
        Assert.All(other.Keys, name => Assert.Contains(name, Target.Objects.Keys));
        Assert.Equal(_cluster.World.ClusterId, Backups.Restore(new RestorePoint()).ClusterId);
    }

    [Fact]
    public void Retention_keeps_an_old_snapshot_until_an_intact_one_replaces_it()
    {
        StartBackups(options => options with { Retention = TimeSpan.FromSeconds(5) });
        var first = Backups.History.Snapshots[0];
        WriteEverySecond(2);
        var damaged = TakeSnapshot();
        Target.Damage(damaged.Objects[^1].Name);
        Backups.Storage.Unreliable.Add(damaged.Manifest!);

        _cluster.Wait(13);

        Assert.True(IsAlarmRaised);
        Assert.Equal(first.Folder, Backups.History.Snapshots[0].Folder);

        _cluster.Wait(30);

        Assert.False(IsAlarmRaised);
        Assert.NotEqual(first.Folder, Assert.Single(Backups.History.Snapshots).Folder);
    }

    [Fact]
    public void A_store_whose_restore_did_not_finish_cannot_be_opened()
    {
        StartBackups();
        WriteEverySecond(3);
        Target.Damage(Backups.History.Segments[^1].Name);
        var disk = new MemoryDisk();
        using var store = NodeStore.Open(new MemoryEngine(disk), nodeId: null, new Random(1));

        Assert.Throws<BackupException>(
            () => Complete(new BackupRestorer(Target, new RestorePoint(), store).RunAsync(TestRun.Token)));

        var error = Assert.Throws<StorageException>(() => NodeStore.Open(new MemoryEngine(disk), "a", new Random(1)));
        Assert.Contains("did not finish", error.Message);
    }

    private static T Complete<T>(Task<T> task)
    {
        Assert.True(task.IsCompleted);
        return task.GetAwaiter().GetResult();
    }

    private void StartBackups(Func<BackupOptions, BackupOptions>? configure = null)
    {
        _ = new BackupWorkload(_cluster.World, configure ?? (options => options));
        _cluster.Wait(3);
        Assert.Single(Backups.History.Snapshots);
    }

    private void WriteEverySecond(int count)
    {
        for (var i = 0; i < count; i++)
        {
            _cluster.Write("leader", key: $"key{i % 5}");
            _cluster.Wait(0.9);
        }

        _cluster.Wait(1.5);
    }

    private void DamageLastSegment()
    {
        var name = Backups.History.Segments[^1].Name;
        Target.Damage(name);
        Backups.Storage.Unreliable.Add(name);
    }

    private BackupSnapshot TakeSnapshot()
    {
        var request = Backups.GetAgent("leader").TakeSnapshotAsync();
        _cluster.Wait(2);
        return Complete(request);
    }

    private VerifyResult Verify()
    {
        var history = Complete(BackupHistory.LoadAsync(Target, _cluster.World.ClusterId, default));
        return Complete(BackupVerifier.VerifyAsync(Target, history, progress: null, default));
    }

    private void AssertRefused(RestorePoint point, string reason) =>
        Assert.Contains(reason, Assert.Throws<BackupException>(() => Backups.Restore(point)).Message);
}
