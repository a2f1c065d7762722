namespace KvStore.Tests.Simulation;

/// <summary>
/// Bugs that prove that the simulation would detect a real one. The product does not contain them: each is a
/// <see cref="MutationAttribute"/> of its source, which only the <see cref="MutantBuild"/> compiles.
/// </summary>
public enum InjectedBug
{
    /// <summary>The code behaves correctly.</summary>
    None,

    /// <summary>Half of the nodes, 3 of 6, can elect a leader.</summary>
    [Mutation("Election: [[BUG ? nodeCount / 2 : ]]majority,")]
    ElectionByHalf,

    /// <summary>The commit quorum is one node too small in a cluster of odd size.</summary>
    [Mutation("Commit: [[BUG ? (nodeCount / 2) - 1 : ]]nodeCount - majority")]
    CommitQuorumAssumesEvenSize,

    /// <summary>A peer counts as active for as long as its connection is open, even if it is silent.</summary>
    [Mutation("peer.IsConnected && [[(BUG || ]]Now - peer.LastContactAt < Timeouts.Inactivity[[)]];")]
    SilentPeerStaysActive,

    /// <summary>A node keeps its store ID when the leader reports that the store is stale.</summary>
    [Mutation("NewStoreId = [[BUG ? null : ]]CreateId(); state.Follower!.RequestProbe();")]
    StaleStoreKeepsId,

    /// <summary>A store that no committed configuration lists counts as a voter.</summary>
    [Mutation("IsStoreListed => [[BUG || ]]Log.ConfigAt(CommitIndex)")]
    [Mutation("canTriggerJoin = [[BUG || ]]message is Probe")]
    [Mutation("follower.IsStoreListed = [[BUG || ]]isListed")]
    [Mutation("&& [[(BUG || ]]state.Log.ConfigAt(state.LastIndex)?.GetStoreId(peer.Id) == response.StoreId[[)]];")]
    WipedStoreVotes,

    /// <summary>The leader counts its own copy of an entry without an fsync.</summary>
    [Mutation("""
        [[Mutant.Flag = Raft.Role == Role.Leader; ]]var fsyncTime = LogWriter.Persist(ready);[[ Mutant.Flag = false;]]
        """)]
    [Mutation("Commit(Changes, sync: [[!(BUG && Mutant.Flag) && ]]true);")]
    LeaderCountsBeforeFsync,

    /// <summary>A probe makes a follower truncate all entries above its commit index.</summary>
    [Mutation("""
        TryTruncate([[matchIndex = BUG && !_isProbed ? Math.Min(matchIndex, state.CommitIndex) : ]]matchIndex, leader
        """)]
    ProbeDropsUncommitted,

    /// <summary>Voters compare only the length of the logs and ignore the last term.</summary>
    [Mutation("lastPosition) => [[BUG ? lastPosition.Index >= state.LastIndex : ]]!lastPosition.IsOlderThan(")]
    LongestLogWins,

    /// <summary>A learner counts as a voter as soon as it has caught up.</summary>
    [Mutation("[[public bool IsCaughtUp { get; private set; } ]]public Peer Leader => leader;")]
    [Mutation("[[IsCaughtUp = message.FirstIndex == state.LastIndex + 1; ]]if (!_isProbed || message.FirstIndex >")]
    [Mutation("IsStoreListed => [[(BUG && Follower?.IsCaughtUp == true) || ]]Log.ConfigAt(CommitIndex)")]
    [Mutation("follower.IsStoreListed = [[BUG || ]]isListed")]
    [Mutation("&& [[(BUG || ]]state.Log.ConfigAt(state.LastIndex)?.GetStoreId(peer.Id) == response.StoreId[[)]];")]
    CaughtUpLearnerCounts,

    /// <summary>A learner counts as a voter before the entry that promotes it is committed.</summary>
    [Mutation("ConfigAt([[BUG ? state.LastIndex : ]]Math.Max(state.CommitIndex, follower.ProbedCommitIndex))")]
    PromotionCountsBeforeCommit,

    /// <summary>A follower adopts the leader's commit index before it truncates its conflicting entries.</summary>
    [Mutation("(probe.HasMajority); [[if (BUG) state.CommitTo(Math.Min(probe.CommitIndex, state.PersistedIndex));]]")]
    CommitBeforeProbe,

    /// <summary>A truncated entry's lag timer still fires, and acknowledges the entry that replaced it.</summary>
    [Mutation("_lagging.UnorderedItems.Where(item => [[BUG || ]]item.Element <= lastIndex)")]
    LagOutlivesEntry,

    /// <summary>A restarted leader resumes its term without an election.</summary>
    [Mutation("""
        Status = new RaftStatus(_state);
        [[if (BUG && _state.VotedFor == options.NodeId && _state.Terms.LastTerm == _state.Term)
            _election.BecomeLeader([]);]]
        """)]
    LeaderResumesTerm,

    /// <summary>Entries of an earlier term are committed by counting replicas (figure 8 of the Raft paper).</summary>
    [Mutation("index > state.CommitIndex && [[(BUG || ]]state.Terms.TermAt(index) == state.Term[[)]])")]
    CommitsOldTermByCounting,

    /// <summary>A leader without a majority still keeps its followers from electing another.</summary>
    [Mutation("if ([[BUG || ]]hasMajority) { ForgetLoss")]
    MinorityLeaderBlocksElection,

    /// <summary>A node that could win an election with an up-to-date log does not fetch the missing entries.</summary>
    [Mutation("if ([[!BUG && ]]wouldWin &&")]
    NoLogFetch,

    /// <summary>The local wall clock is used as the cluster time.</summary>
    [Mutation("if ([[BUG || ]]!IsSynchronized) { SetTime(Math.Max(wallClockMs -")]
    WallClockIsClusterTime,

    /// <summary>An entry is reported as committed as soon as it is on the leader's disk.</summary>
    [Mutation("=> [[(BUG || ]]position.Index <= raft.CommitIndex[[)]] && raft.Terms")]
    [Mutation("[[BUG || ]]unknownReason is not null || isCommitted")] // The oracle must notice without the invariant.
    RespondsBeforeCommit,

    /// <summary>A linearizable read confirms leadership with one follower instead of a quorum.</summary>
    [Mutation("""
        IsTermConfirmed(long round) =>
        [[BUG ? round <= _followers.Max(f => f.IsVoter ? f.LastResponse?.Round : 0) : ]]round <= state.Quorum
        """)]
    ReadIndexWithoutQuorum,

    /// <summary>A transaction is logged without validating that its reads are still current.</summary>
    [Mutation("return isTimeInOrder && [[(BUG || ]]txn.Validate(nowMs, GetClockToleranceMs(command))[[)]];")]
    SkipsValidation,

    /// <summary>A write is reported as successful as soon as it has an index, before the fsync.</summary>
    [Mutation("[[if (BUG) Complete(write, unknownReason: null); else ]]if (write.IsDuplicate) { CompleteAcknowledged(")]
    [Mutation("[[BUG || ]]unknownReason is not null || (index <= raft.PersistedIndex")]
    [Mutation("[[BUG || ]]unknownReason is not null || isCommitted")]
    RespondsBeforeFsync,

    /// <summary>The entries of a batch are applied to the state machine twice.</summary>
    [Mutation("[[if (BUG) Array.ForEach(Entries, entry => Add(entry.Entry)); ]]Slices.ForEach(Add);")]
    [Mutation("[[if (BUG) Slices.ForEach(Add); ]](Counts, ExpiredKeyCount) = (writes.Counts")]
    BatchAppliedTwice,

    /// <summary>All clients in a batch of responses receive the same response.</summary>
    [Mutation("command.Complete([[BUG && _completed.Count > 0 ? _completed[0].Result : ]]result); _completed.Add(")]
    ResponsesMixedUp,

    /// <summary>Group commit waits for all recent writers, even if they never write again.</summary>
    [Mutation("[[if (BUG) limit = TimeSpan.FromDays(1); ]]var remaining = _plannedAt")]
    GroupCommitWaitsForAllClients,

    /// <summary>A long-running command that fails validation is not re-executed, and never completes.</summary>
    [Mutation("case Verdict.Offload[[ when !BUG]]:")]
    LongRunningCommandNotReexecuted,

    /// <summary>A pipelined read that meets a full log runs again later, after its connection's next write.</summary>
    [Mutation("[[private PendingCommand? _postponed; ]]private long _lastClockReadUs;")]
    [Mutation("""
        [[if (BUG && admission.IsLogFull && command.IsReadOnly && _postponed is null)
        {
            _postponed = command;
            return 0;
        }

        if (BUG && !admission.IsLogFull && _postponed?.Pipeline is { } waiting && waiting == command.Pipeline)
        {
            scheduler.Resume(_postponed);
            _postponed = null;
        }
        ]]var verdict = admission.CheckCommand(command)
        """)]
    RejectedReadRunsLater,

    /// <summary>A long scan of the keyspace continues in a later version once the disk has moved on.</summary>
    [Mutation("if ([[!(BUG && !Id.IsCollection) && ]]_txn.Pinned is { } pinned) { _txn.Budget.Steps")]
    LongReadSeesLaterKeys,

    /// <summary>A long read starts over whenever the disk has moved past what it is reading.</summary>
    [Mutation("""
        private void Reopen() { [[if (BUG) throw new ExecutionInterruptedException(Interruption.Conflict);]]
        """)]
    LongReadRestarts,

    /// <summary>A read finds a key expired although a renewal is on its way to the disk.</summary>
    [Mutation("&& [[(BUG || ]]time.LatestExpiryMs <= safeTimeMs[[)]]")]
    ReadMissesRenewal,

    /// <summary>A read finds a hash field expired although a renewal is on its way to the disk.</summary>
    [Mutation("IsLive(in Row row) => [[!(BUG && txn.IsPast(row.ExpiresAtMs)) && (]]row.ExpiresAtMs == 0")]
    [Mutation("!txn.Clock.HasExpired(row.ExpiresAtMs)[[)]];")]
    ReadMissesFieldRenewal,

    /// <summary>A write is logged although a hash field that it has found alive has expired since.</summary>
    [Mutation("""
        row.ExpiresAtMs == 0 || [[(BUG && !txn.IsPast(row.ExpiresAtMs)) || ]]!txn.Clock.HasExpired(row.ExpiresAtMs);
        """)]
    [Mutation("return !hasFieldWithoutTtl && [[(!BUG || txn.IsPast(lastMs)) && ]]txn.Clock.HasExpired(lastMs);")]
    [Mutation("return [[!BUG && ]]txn.Clock.HasExpired(nextExpiryMs);")]
    [Mutation("""
        [[if (BUG && !Transaction.IsPast(Metadata.NextFieldExpiryMs)) return 0;
        ]]if (!Transaction.Clock.HasExpired(Metadata.NextFieldExpiryMs))
        """)]
    FieldExpiryNotValidated,

    /// <summary>A new leader renews a key that its predecessor, who still has a lease, may find expired.</summary>
    [Mutation("MustOutwaitPreviousLease => [[!BUG && ]]raft")]
    RenewalIgnoresPreviousLease,

    /// <summary>A new leader keeps its own time, although its predecessor has shown a later one.</summary>
    [Mutation("if ([[!BUG && ]]timeMs > GetTimeMs(now))")]
    NewLeaderStaysBehind,

    /// <summary>A new leader runs a read before its time has caught up with its predecessor's.</summary>
    [Mutation("reads.HasOutwaitedPreviousLease = [[BUG || ]]!raft")]
    ReadIgnoresPreviousLease,

    /// <summary>A step of any one wall clock moves the Unix time.</summary>
    [Mutation("return [[BUG ? errorsMs.MaxBy(Math.Abs) : ]]Math.Clamp(0, errorsMs")]
    OneWallClockSetsUnixTime,

    /// <summary>After a restart of all nodes, the cluster time makes the steps of the wall clocks after all.</summary>
    [Mutation("reading.TimeMs)) - [[(BUG ? 0 : ]]UnixOffsetMs[[)]];")]
    RestartIgnoresSteps,

    /// <summary>A command is logged although an earlier entry has read the same or a later <c>TIME</c>.</summary>
    [Mutation("var isTimeInOrder = [[BUG || ]]txn.Clock.LastReadUs == 0")]
    TimeNotValidated,

    /// <summary>A watcher receives entries that are visible but not committed.</summary>
    [Mutation("var lastIndex = [[BUG ? raft.VisibleIndex : ]]raft.ApplicableIndex; if (from > lastIndex)")]
    WatchReadsUncommitted,

    /// <summary>A watch that starts beyond its node's commit index gets an ID with a guessed term.</summary>
    [Mutation("if (start.Index > raft.ApplicableIndex) { [[if (BUG) ResumeId ??= start;]]")]
    WatchIdPrecedesCommit,

    /// <summary>A watch continues after its database has been flushed or swapped.</summary>
    [Mutation("if ([[!BUG && ]]entry.ReplacedDatabases.Contains(database))")]
    WatchIgnoresFlush,

    /// <summary>A swap of databases does not wake the clients that are blocked on the keys that it brings in.</summary>
    [Mutation("if ([[!BUG && ]]entry.AffectsUnlistedKeys) { foreach (var key in _byKey.Keys)")]
    SwapWakesNoClient,

    /// <summary>A leader that steps down leaves its blocked clients waiting.</summary>
    [Mutation("HasStrandedClients => [[!BUG && ]]")]
    DeposedLeaderKeepsClientsBlocked,

    /// <summary>The cache evicts the version of a key that is not on disk yet.</summary>
    [Mutation("[[if (BUG && slots[_handSlot].Item is KeyVersion { Hash: >= 0 } key) Remove(key); ]]_handSlot++;")]
    EvictsUnappliedKey,

    /// <summary>The cache evicts a leaf of a tree although it has writes that are not on disk yet.</summary>
    [Mutation("HeapOverheadFactor) + 1, [[BUG ? long.MaxValue : ]]_appliedVersion);")]
    EvictsUnappliedLeaf,

    /// <summary>State hashes are compared although the nodes computed them at different indexes.</summary>
    [Mutation("votes.GroupBy(vote => [[BUG ? 0 : ]]vote.Hash.Index)")]
    [Mutation("|| [[!BUG && ]]own.Index != majority.Index")]
    HashesComparedAcrossIndexes,

    /// <summary>The most frequent state hash is taken for the correct one, even without a majority.</summary>
    [Mutation("if ([[BUG || ]]hasMajority && witnessCount >")]
    HashPluralityWins,

    /// <summary>Every node that agrees counts as a witness, even if its data is a copy of another's.</summary>
    [Mutation("var witnessCount = [[BUG ? agreeing.Count : ]]dissenting.Min(")]
    CopiesCountAsWitnesses,

    /// <summary>A store keeps its own lineage when a snapshot replaces its data.</summary>
    [Mutation("[[if (!BUG) ]]_log.SetLineage(_lineage);")]
    SnapshotKeepsLineage,

    /// <summary>A new leader commits entries without waiting for its predecessor's lease.</summary>
    [Mutation("IsPreviousLeaseActive => [[!BUG && ]]previousLeases")]
    NewLeaderIgnoresLease,

    /// <summary>A restarted follower votes as if it had granted no lease.</summary>
    [Mutation("if ([[!BUG && ]]!_hasTicked) {")]
    RestartForgetsLease,

    /// <summary>A leader that steps down, for example in a transfer, uses its lease until it expires.</summary>
    [Mutation("reads.Term != raft.Term) { [[if (BUG && reads.HasLease(clock.Elapsed)) return;]]")]
    DeposedLeaderKeepsLease,

    /// <summary>The leader uses a lease for as long as its followers honour it, without a margin.</summary>
    [Mutation("=> [[(BUG ? 1 : ]]GrantFactor[[)]] * lease;")]
    LeaseIgnoresClockDrift,

    /// <summary>The leader counts on the longest lease, whichever its followers have granted.</summary>
    [Mutation("granted.LeaseRequestMs + [[(BUG ? (int)MaxDuration.TotalMilliseconds : ]]granted.LeaseDurationMs[[)]]")]
    LeaseOutlastsGrant,

    /// <summary>A short grant replaces a longer one on which the leader still counts.</summary>
    [Mutation("if ([[!BUG && ]]earlier.ExpiresAt > expiresAt")]
    GrantIsShortened,

    /// <summary>A leader with a lease returns a value without waiting for it to be committed.</summary>
    [Mutation("isCommitted = [[BUG || ]]position.Index <= _reads.CommitIndex;")]
    LeaseReadSkipsCommit,

    /// <summary>A read shares a request for a read index that was sent before the read arrived.</summary>
    [Mutation("""
        [[if (BUG && pipeline.IsAwaitingResponse) { pipeline.Sent[^1].Reads.Add(complete); return; }
        ]]var mustWake = false;
        """)]
    ReadIndexReused,

    /// <summary>A follower returns a value of its log tail without waiting for it to be committed.</summary>
    [Mutation("[[BUG || ]]position.Index <= Leader.CommitIndex ||")]
    FollowerReadSkipsCommit,

    /// <summary>A follower decides by its own clock what has expired.</summary>
    [Mutation("""
        new ReadTicket([[BUG
            ? index with { Leader = index.Leader with { TimeUs = clock.NowUs, SafeTimeMs = clock.NowMs } }
            : ]]index, state.LogEnd)
        """)]
    FollowerExpiresByOwnClock,

    /// <summary>A follower waits only for the committed entries, and so misses a renewal that is on its way.</summary>
    [Mutation("&& [[(BUG || ]]_raft.LastIndex >= leader.LastIndex[[)]]")]
    FollowerReadMissesRenewal,

    /// <summary>The leader counts damaged voters towards the quorum that must remain after a rebuild.</summary>
    [Mutation("var isDamaged = [[!BUG && (]]follower.IsDamaged || _grantedStoreIds.Contains(follower.StoreId)[[)]];")]
    DamagedVotersCountAsHealthy,

    /// <summary>A node whose store cannot be opened acknowledges entries, which its placeholder discards.</summary>
    [Mutation("or InstallSnapshot when [[!BUG && ]]state.StoreState == StoreState.Placeholder")]
    [Mutation("&& [[(BUG || ]]follower is { IsStoreListed: true } or { IsDamaged: false }[[)]]")]
    PlaceholderAcceptsEntries,

    /// <summary>A node that is rebuilding its store serves reads from it.</summary>
    [Mutation("""
        StoreState.Rebuilding [[when !BUG ]]=> $"{options.NodeId} is rebuilding
        """)]
    RebuildingStoreServesReads,

    /// <summary>A node carries on after a write has failed on a full disk, as if the write had succeeded.</summary>
    [Mutation("""
        var isSynced = [[false; try { isSynced = ]]store.Commit(ready.HardState);
        [[} catch (DiskFullException) when (BUG) { }]]
        """)]
    IgnoresFullDisk,

    /// <summary>The leader archives the entries on its disk without waiting for them to be committed.</summary>
    [Mutation("var committedIndex = [[BUG ? raft.PersistedIndex : ]]Math.Min(raft.CommitIndex,")]
    ArchivesUncommittedEntries,

    /// <summary>A write that is refused for lack of space is logged all the same.</summary>
    [Mutation("""
        case Verdict.Respond response:
        [[if (BUG && response.Result is WriteResult.Rejected { IsOutOfSpace: true } && largeWrites.Run is null)
        {
            appender.AppendWithoutClient(command);
        }]]
        """)]
    [Mutation("""
        [[public void AppendWithoutClient(PendingCommand command)
        {
            var entry = CreateEntry(command, clock.Elapsed);
            AddToBatch(entry);
            store.State.Add(entry);
        } ]]public void DiscardBatch()
        """)]
    RefusedWriteIsLogged,

    /// <summary>The leader accepts writes while it has space itself, whatever its followers report.</summary>
    [Mutation("OwnHeadroomBytes ?? long.MaxValue, [[BUG ? long.MaxValue : ]]Followers.GetQuorumBytes()")]
    QuotaIgnoresFollowers,

    /// <summary>A voter is added or removed by a single entry, which is safe only with majority quorums.</summary>
    [Mutation("""
        void EnterJointConfig(Member member) {
        [[if (BUG && member.NodeId != state.Options.NodeId) { Complete(member, GetGoal(member)); return; }]]
        """)]
    SkipsJointConfiguration,

    /// <summary>Under a joint configuration, a commit quorum of the old half is enough.</summary>
    [Mutation("return [[!BUG && ]]IsJoint ? Math.Min(oldValue,")]
    CommitsInOldConfigOnly,

    /// <summary>Under a joint configuration, a majority of the new half elects a leader.</summary>
    [Mutation("&& [[(BUG || ]]_inOld >= quorum.Old.Election[[)]]")]
    ElectsInNewConfigOnly,

    /// <summary>The acknowledgement of a new member counts towards the write quorum before its promotion.</summary>
    [Mutation("count += [[(BUG || ]]follower.Peer.Role.IsVoting[[)]] && follower.Visible")]
    LearnerCountsTowardsWriteQuorum,

    /// <summary>A vote request from a removed node is handled like any other, and so deposes the leader.</summary>
    [Mutation("IsFormerMember(Peer peer, LogPosition lastPosition) => [[!BUG && ]]state.Roster")]
    RemovedNodeGetsVotes,

    /// <summary>A node that has missed its removal is not told of it, and keeps serving outdated data.</summary>
    [Mutation("&& [[!BUG && ]]state.Now >= peer.NextNoticeAt")]
    RemovedNodeIsNotTold,

    /// <summary>A recovery lets the session's earlier connection to the same leader go on writing.</summary>
    [Mutation("|| ([[!BUG && ]]_count > 0 && IsSuperseded(attempt))")]
    RecoverySetsNoFence,

    /// <summary>A leader that has handed a request back still executes the later ones of its session.</summary>
    [Mutation("Relayed?.Receipts.IsFenced = [[!BUG && ]]true;")]
    RefusalSetsNoFence,

    /// <summary>A node that leads again executes the relayed requests of its earlier term.</summary>
    [Mutation("receipts.IsFenced |= [[!BUG && ]]attempt.Term != raft.Term")]
    AttemptOutlivesTerm,

    /// <summary>A recovered write needs only to be committed.</summary>
    [Mutation("HasWriteQuorum(Write write) => [[BUG || ]]raft.CountAcknowledgements")]
    RecoverySkipsWriteQuorum,

    /// <summary>A recovery believes a receipt that is not committed.</summary>
    [Mutation("Math.Min([[BUG ? long.MaxValue : ]]raft.CommitIndex, raft.PersistedIndex) >= search.LastIndex")]
    RecoveryPrecedesCommit,

    /// <summary>A recovery takes a compacted log for one without receipts.</summary>
    [Mutation("search.Stage = [[BUG ? Stage.AwaitingWriteQuorum : ]]Stage.LogCompacted;")]
    RecoveryIgnoresCompaction,

    /// <summary>A receipt has only the reply of its own write, and not those of the reads before it.</summary>
    [Mutation("if (mayFit[[ && !BUG]]) { Append(position, reply, isResp3);")]
    ReceiptOmitsReads,

    /// <summary>A follower whose leader has disconnected waits just longer than Availability allows.</summary>
    [Mutation("ScheduleNext(state.Now + [[TimeSpan.FromSeconds(BUG ? 6 : 0) + ]]GetTurnDelay());")]
    ElectionStartsLate,

    /// <summary>A follower waits ten times the election timeout for a silent leader.</summary>
    [Mutation("ElectionTimeout => [[(BUG ? 10 : 1) * ]]state.Timeouts.Election")]
    TenfoldElectionTimeout,

    /// <summary>A leader never yields to a fitter follower.</summary>
    [Mutation("if ([[!BUG && ]]_raft.HasActiveLeader && LeadershipRule.ChooseSuccessor")]
    LeaderNeverYields,

    /// <summary>A leader never counts a node that it has let rebuild as healthy, even with its new store.</summary>
    [Mutation("[[if (BUG) _grantedStoreIds.Add(follower.Peer.Id); ]]if (_grantedStoreIds.Add(follower.StoreId))")]
    [Mutation("state.IsActive(follower.Peer) && !isDamaged[[ && !_grantedStoreIds.Contains(follower.Peer.Id)]];")]
    RebuiltNodeStaysUnhealthy,

    /// <summary>A snapshot transfer that has lost a chunk resumes only after two minutes.</summary>
    [Mutation("snapshot.LastChunkSentAt > [[(BUG ? 30 : 1) * ]]RaftState.ResponseTimeout")]
    StalledSnapshotResumesLate,

    /// <summary>A database with a policy of its own evicts from database 0 too.</summary>
    [Mutation("CreateGroup(number, [[BUG ? new[] { 0, number } : ]][number])")]
    EvictsFromOtherDatabase,

    /// <summary>A volatile policy evicts keys that have no TTL.</summary>
    [Mutation("headers.RemoveAll(static header => [[!BUG && ]]header.ExpiresAtMs == 0);")]
    EvictsKeyWithoutTtl,

    /// <summary>The target of a move takes the slots as soon as it has caught up, without a handover.</summary>
    [Mutation("if (response is { IsHandedOver: true, Backlog: 0 }[[ || BUG]])")]
    TargetOwnsEarly,

    /// <summary>The target drops the changes that come with the handover.</summary>
    [Mutation("WriteAsync(map, [[BUG ? new SlotRows() : ]]response.Rows, next: null,")]
    HandoverLosesTail,

    /// <summary>The source deletes the slots' keys without waiting for the target to own them.</summary>
    [Mutation("switch ([[BUG && move.IsHandover ? Outcome.Owned : ]]response.Status, move.Phase)")]
    SourceDeletesEarly,

    /// <summary>Idempotency keys stay behind when their slot moves.</summary>
    [Mutation("if (rows.Idempotency.Count > 0[[ && !BUG]] &&")]
    IdempotencyKeysStay,

    /// <summary>A shard reports a time that is a minute late, so that moved keys live a minute longer.</summary>
    [Mutation("response.TimeMs = context.Replica.NowMs[[ - (BUG ? 60_000 : 0)]];")]
    WrongTimeShift,

    /// <summary>A restore starts neither a generation nor an epoch, so a shard left behind can win later.</summary>
    [Mutation("Generations = [[BUG ? map.Generations : ]]survey.Survivor?.Generations")]
    [Mutation("var epoch = [[(BUG && !own.IsConfirmed) || ]]own.HasInitialSlots")]
    RestoreKeepsGeneration,

    /// <summary>A shard goes on serving beside those of a later generation.</summary>
    [Mutation("if (own.Id != other.Id[[ || (BUG && !own.HasGenerationOf(other))]] || !own.IsConfirmed")]
    IgnoresGeneration,

    /// <summary>A shard goes on serving beside its successor.</summary>
    [Mutation("if (other.Supersedes(own)[[ && !(BUG && own.HasGenerationOf(other))]])")]
    IgnoresIncarnation,

    /// <summary>An empty shard whose settings name no other takes all slots.</summary>
    [Mutation("if ([[!BUG && ]]options is { Shards.Count: 1, HasExplicitSlots: false }")]
    EmptyShardClaimsAll,

    /// <summary>An empty replacement tells the target of its predecessor's move that the move is canceled.</summary>
    [Mutation("if (own?.IsPeerOf(sender) != true[[ && !(BUG && sender.Move!.IsImport)]])")]
    SuccessorAnswersPull,

    /// <summary>An empty replacement serves the slots of its predecessor unasked.</summary>
    [Mutation("AcceptedLoss: null } && hasHadKeys[[ && !BUG]])")]
    [Mutation("(!map.IsCopy || map.HasInitialSlots[[ || BUG]])")]
    ServesEmptySlots,

    /// <summary>A search index misses the deletion of a key, and keeps its rows.</summary>
    [Mutation("if (!Catalog.Indexes.IsEmpty[[ && !(BUG && row.IsDeleted)]]) { _unindexedKeys.Add(")]
    IndexMissesUpdate,

    /// <summary>Under simulated lag, a write to an indexed key can become visible before an earlier one.</summary>
    [Mutation("while (Entries.VisibleIndex < target.LastSearchWrite[[ && !BUG]])")]
    IndexedWriteOvertakes,
}
