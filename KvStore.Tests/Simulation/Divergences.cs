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

    // The machines that may ever have held the row. Snapshots spread it.
    private readonly HashSet<string> _exposed = [];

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
    public static string ReadStrayRow(Machine machine) =>
        machine.Disk[machine.Store!.Cache.Family].Get(StrayKey) is { } row
            ? Encoding.UTF8.GetString(row.AsSpan(StateRow.HeaderBytes))
            : "";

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
        var family = machine.Store!.Cache.Family;
        byte[] row = [.. new byte[StateRow.HeaderBytes], .. Encoding.UTF8.GetBytes(value)];
        machine.Disk[family].Apply(new DiskChange(DiskChangeKind.Put, family, StrayKey, row));
        _exposed.Add(machine.Name);
        machine.IsStoreDamaged = true;
    }

    /// <summary>Tracks where the stray row can get to.</summary>
    public void OnMessageSent(Machine sender, string to, Message message)
    {
        if (message is InstallSnapshot && _exposed.Contains(sender.Name))
        {
            _exposed.Add(to);
        }
    }

    /// <summary>Checks that only a real difference is reported, and that only a majority outvotes a node.</summary>
    public void OnLogged(Machine machine, string? eventName)
    {
        if (eventName == "StateDiverged"
            && _exposed.Count < ExpectedConfig.GetMajority(world.Oracle.FewestVoters)
            && ReadStrayRow(machine) == "")
        {
            world.Oracle.Fail($"Durability: {machine.Name} gives up its data as divergent, but the data is correct.");
        }

        // A majority with the same wrong row outvotes the correct nodes, and again after each rebuild from the log.
        // The cluster cannot repair that, so the operator does.
        if (eventName == "StateDiverged" && ReadStrayRow(machine) == "")
        {
            world.Count("correct node outvoted");
            world.Machines.FindAll(other => other.IsRunning).ForEach(RemoveStrayRow);
        }

        if (eventName == "StateDisputed" && _exposed.Count == 0)
        {
            world.Oracle.Fail($"Convergence: {machine.Name} reports a divergence, but all nodes have correct data.");
        }
    }

    private static void RemoveStrayRow(Machine machine)
    {
        var family = machine.Store!.Cache.Family;
        machine.Disk[family].Apply(new DiskChange(DiskChangeKind.Delete, family, StrayKey, []));
    }

    private static bool HasOnlyDiverged(Machine machine) =>
        machine is { IsRunning: true, IsAwaitingPromotion: false, StoreProblem: null } && ReadStrayRow(machine) != "";

    // Either all nodes agree and none has the alarm, or no majority agrees and all have it.
    private string? FindUnsettledDivergence()
    {
        var rows = world.Members.ConvertAll(ReadStrayRow);
        var agreeingCount = rows.CountBy(row => row).Max(count => count.Value);
        var hasMajority = agreeingCount >= ExpectedConfig.GetMajority(rows.Count);
        if (hasMajority && agreeingCount < rows.Count)
        {
            return $"the stray rows are '{string.Join("', '", rows)}'";
        }

        return world.Members.Select(machine => FindProblem(machine.Name, machine.Replica!)).Max();

        string? FindProblem(string name, Replica replica)
        {
            if (replica.Alarms.IsActive(AlarmKind.Divergence) == hasMajority)
            {
                return $"{name} {(hasMajority ? "has" : "lacks")} the divergence alarm";
            }

            return replica.Comparison.Progress.CompletedPassMs == 0 ? $"{name} knows of no complete comparison" : null;
        }
    }
}
