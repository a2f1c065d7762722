using System.Buffers;
using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Alters state machines behind their nodes' backs, with valid checksums, and checks what the comparison of state
/// hashes makes of it (Rule 21). The altered row is one that no client reads, so nothing else can notice it.
/// </summary>
internal sealed class Divergences(World world)
{
    private static readonly byte[] StrayKey = ElementRow.CreateKey(ElementRow.ScriptsId.Span, "stray"u8);

    // This row numbers the fault that wrote the stray row. It counts as expired, so hashes leave it out, but snapshots
    // and disk copies carry it along. It tells a second fault from a copy of the first.
    private static readonly byte[] FaultKey = ElementRow.CreateKey(ElementRow.ScriptsId.Span, "stray fault"u8);

    // A verdict can be about data that has since been replaced. This is longer than a round and its messages take.
    private static readonly TimeSpan VerdictDelay = TimeSpan.FromSeconds(30);

    private readonly Dictionary<Sighting, TimeSpan> _lastSeenAt = [];

    // When the simulated operator has removed a machine's stray row. A view that was open by then still hashes it.
    private readonly Dictionary<Machine, TimeSpan> _editedAt = [];

    // Machines have the same group if snapshots have connected them, directly or not. The default is a machine's name.
    private readonly Dictionary<string, string> _snapshotGroups = [];

    // The processes that were outvoted while the cluster had more than two members.
    private readonly HashSet<(Machine Machine, int Incarnation)> _outvoted = [];
    private int _faultCount;

    // A range's hash covers the key at which the next range starts, but not that key's value. If that is the stray row,
    // all faults have the same effect on the range.
    private TimeSpan? _rangeEndedAtStrayRowAt;

    /// <summary>Injects <see cref="Fault.SilentDivergence"/>. See <see cref="FaultKind.Inject"/>.</summary>
    public static string? Inject(FaultContext fault)
    {
        var world = fault.World;
        if (!world.Workloads.Contains(Workload.StateComparison) || !fault.Victim.IsRunning)
        {
            return null;
        }

        // Any number of stores may diverge, but not while the leader may still count a lost one as healthy.
        if (!world.CanLoseStore(fault.Victim)
            && world.Members.Exists(other => !other.HasIntactStore && !HasOnlyDiverged(other)))
        {
            return null;
        }

        var value = fault.Random.Pick("a", "b"); // So that wrong nodes sometimes agree.
        world.Divergences.Alter(fault.Victim, value);
        return $"{fault.Victim.Name} gets the stray row '{value}'";
    }

    /// <summary>Returns the value of the stray row in a machine's state machine; empty if it has none.</summary>
    public static string ReadStrayRow(Machine machine) => ReadRow(machine, StrayKey);

    /// <summary>Starts <see cref="Workload.StateComparison"/>. Call it before the nodes start.</summary>
    public void StartComparing()
    {
        world.Options = world.Options with
        {
            ScrubInterval = TimeSpan.FromSeconds(world.Pick(1, 5, 15)),
            ScrubBytesPerSecond = world.Pick(20, 100, 10_000) * StateHash.MinRowBytes,
        };
        world.ConvergenceChecks.Add(FindUnsettledDivergence);
    }

    /// <summary>Writes the stray row to a running machine's disk.</summary>
    public void Alter(Machine machine, string value)
    {
        if (ReadStrayRow(machine) != value)
        {
            WriteRow(machine, StrayKey, value, expiresAtMs: 0);
            WriteRow(machine, FaultKey, $"{++_faultCount}", expiresAtMs: -1);
        }

        machine.IsStoreDamaged = true;
    }

    /// <summary>Tracks which stores are copies, and which data takes part in comparisons.</summary>
    public void OnMessageSent(Machine sender, string to, Message message)
    {
        if (message is InstallSnapshot { ChunkNumber: 0 })
        {
            var receiverGroup = GetSnapshotGroup(to);
            var merged = world.Machines.FindAll(machine => GetSnapshotGroup(machine.Name) == receiverGroup);
            merged.ForEach(machine => _snapshotGroups[machine.Name] = GetSnapshotGroup(sender.Name));
        }
        else if (message is HashRequest or HashResponse)
        {
            Observe(sender);
            if (message is HashResponse response && response.Hash.NextKey.AsSpan().SequenceEqual(StrayKey))
            {
                _rangeEndedAtStrayRowAt = world.Time.Now;
            }
        }
    }

    /// <summary>Checks that only a real difference is reported, and that no correct store is given up.</summary>
    public void OnLogged(Machine machine, string? eventName)
    {
        var wasEdited = _editedAt.TryGetValue(machine, out var editedAt) && world.Time.Now - editedAt < VerdictDelay;
        if (eventName == "StateDiverged" && ReadStrayRow(machine) == "" && !wasEdited)
        {
            CheckOutvotedCorrectStore(machine);
        }

        if (eventName == "StateDiverged" && ReadStrayRow(machine) != "" && world.MembersWithoutReadReplicas.Count > 2)
        {
            _outvoted.Add((machine, machine.Incarnation));
        }

        if (eventName == "StateDisputed" && _faultCount == 0)
        {
            world.Oracle.Fail($"Convergence: {machine.Name} reports a divergence, but all nodes have correct data.");
        }

        if (eventName == "StateDiverged"
            && world.MembersWithoutReadReplicas.Contains(machine)
            && !world.CanLoseStore(machine))
        {
            world.Time.Schedule(TimeSpan.Zero, RepairOtherDamage);
        }
    }

    /// <summary>
    /// Does what docs/how-to/recover.md says if a store was outvoted while the cluster was shrinking to two
    /// members, too few to rebuild it: the operator asks the other member to remove it.
    /// </summary>
    public void RemoveIfLeftInClusterOfTwo()
    {
        if (world.MembersWithoutReadReplicas is { Count: 2 } members
            && members.Find(machine => _outvoted.Contains((machine, machine.Incarnation))) is { } outvoted
            && outvoted.Replica?.Health.Damage is not null
            && world.Leader is { HasIntactStore: true } leader
            && ReadStrayRow(leader) == "")
        {
            leader.Post(replica => world.RemoveMember(replica, outvoted));
        }
    }

    private static string ReadRow(Machine machine, byte[] key) =>
        machine.Store is { } store && machine.Disk[store.State.Family].Get(key) is { } row
            ? Encoding.UTF8.GetString(row.AsSpan(StateRow.HeaderBytes))
            : "";

    private static void WriteRow(Machine machine, byte[] key, string value, long expiresAtMs)
    {
        var family = machine.Store!.State.Family;
        var row = new ArrayBufferWriter<byte>();
        new StateRow(key, Index: 0, Encoding.UTF8.GetBytes(value), expiresAtMs).Encode(row);
        machine.Disk[family].Apply(new DiskChange(DiskChangeKind.Put, family, key, row.WrittenSpan.ToArray()));
    }

    private static void RemoveStrayRow(Machine machine)
    {
        foreach (var family in new[] { ColumnFamily.StateA, ColumnFamily.StateB })
        {
            machine.Disk[family].Apply(new DiskChange(DiskChangeKind.Delete, family, StrayKey, []));
        }
    }

    private static bool HasOnlyDiverged(Machine machine) =>
        machine is { IsRunning: true, IsAwaitingPromotion: false, StoreProblem: null } && ReadStrayRow(machine) != "";

    // Inject exceeds the fault budget only if no store has other damage, but a snapshot can copy the stray row at any
    // time. The operator then repairs that damage, as in StorageFaults when there is more than the cluster can rebuild.
    private void RepairOtherDamage()
    {
        foreach (var machine in world.MembersWithoutReadReplicas.FindAll(machine => machine.Disk.Defects.HasDamage))
        {
            world.Count("damage repaired because wrong data has spread");
            StorageFaults.RepairByHand(machine);
        }
    }

    private string GetSnapshotGroup(string name) => _snapshotGroups.GetValueOrDefault(name, name);

    private void Observe(Machine machine)
    {
        // A wrong read replica is no excuse for a verdict, because it has no say.
        if (_faultCount > 0
            && !world.Oracle.CommittedConfig.IsReadReplica(machine.Name)
            && ReadStrayRow(machine) is not "" and var value)
        {
            _lastSeenAt[new Sighting(machine.Name, value, ReadRow(machine, FaultKey))] = world.Time.Now;
        }
    }

    // No comparison can be right if separate faults with the same effect outnumber the correct stores. In every other
    // case a correct store must be kept, however many copies of the wrong data there are.
    private void CheckOutvotedCorrectStore(Machine outvoted)
    {
        world.Machines.ForEach(Observe);
        var wrong = _lastSeenAt.Keys.Where(seen => world.Time.Now - _lastSeenAt[seen] < VerdictDelay).ToList();
        var areValuesHashed = !(world.Time.Now - _rangeEndedAtStrayRowAt < VerdictDelay);
        var faultCount = wrong.GroupBy(seen => areValuesHashed ? seen.Value : "")
            .Select(same => Math.Min(
                same.DistinctBy(seen => seen.Fault).Count(), same.DistinctBy(seen => seen.Machine).Count()))
            .DefaultIfEmpty()
            .Max();
        var otherCorrectCount = world.MembersWithoutReadReplicas.Count(machine => machine != outvoted
            && machine.Store is { State.AppliedIndex: > 0 }
            && !wrong.Exists(seen => seen.Machine == machine.Name));
        if (faultCount <= otherCorrectCount + 1)
        {
            world.Oracle.Fail(
                $"Durability: {outvoted.Name} gives up its data as divergent, but it is one of {otherCorrectCount + 1} "
                + $"correct stores, and the wrong data goes back to {faultCount} faults.");
        }

        // The cluster cannot repair this, so the operator does. The restart makes the node forget the verdict.
        world.Count("correct node outvoted");
        foreach (var machine in world.Machines)
        {
            if (ReadStrayRow(machine) != "")
            {
                _editedAt[machine] = world.Time.Now;
            }

            RemoveStrayRow(machine);
        }

        var incarnation = outvoted.Incarnation;
        world.Time.Schedule(TimeSpan.Zero, () =>
        {
            if (outvoted.IsRunning && outvoted.Incarnation == incarnation)
            {
                outvoted.Restart();
            }
        });
    }

    // Either all nodes agree and none has the alarm, or the evidence is ambiguous and all have it.
    private string? FindUnsettledDivergence()
    {
        // Read replicas are no witnesses, and each of them is judged by itself.
        var voters = world.MembersWithoutReadReplicas;
        var agreeing = voters.GroupBy(ReadStrayRow).MaxBy(group => group.Count())!.ToList();
        var dissentingCount = Math.Max(voters.Count - agreeing.Count, 1);
        var isUnanimous = world.Members.DistinctBy(ReadStrayRow).Count() == 1;
        if (!isUnanimous && CountProvableWitnesses(agreeing) > dissentingCount)
        {
            return $"the stray rows are '{string.Join("', '", world.Members.Select(ReadStrayRow))}'";
        }

        return world.Members.Select(machine => FindProblem(machine.Name, machine.Replica!)).Max();

        string? FindProblem(string name, Replica replica)
        {
            if (replica.Alarms.IsActive(AlarmKind.Divergence) == isUnanimous)
            {
                return $"{name} {(isUnanimous ? "has" : "lacks")} the divergence alarm";
            }

            return replica.Comparison.Progress.CompletedPassMs == 0 ? $"{name} knows of no complete comparison" : null;
        }
    }

    // A lower bound. Stores are independent if no snapshot has connected them, or if they were separate in a pass in
    // which all members had the same data. The safety check shows that the nodes record no such pass wrongly.
    private int CountProvableWitnesses(List<Machine> agreeing)
    {
        var neverConnected = agreeing.DistinctBy(machine => GetSnapshotGroup(machine.Name)).Count();
        return agreeing
            .SelectMany(machine => machine.Store!.Log.Lineage)
            .Distinct()
            .CountBy(baseline => baseline.Digest)
            .Where(count => world.Members.TrueForAll(m => m.Store!.Log.Lineage.Any(known => known.Digest == count.Key)))
            .Select(count => count.Value)
            .Append(neverConnected)
            .Max();
    }

    /// <summary>A stray row that a machine has had, and the number of the fault to which it goes back.</summary>
    private readonly record struct Sighting(string Machine, string Value, string Fault);
}
