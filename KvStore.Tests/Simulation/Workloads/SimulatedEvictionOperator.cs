using KvStore.Node.Execution;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Gives databases 1 and 2 random policies and small limits, own or shared. Database 0 is exempt.</summary>
internal sealed class SimulatedEvictionOperator(World world)
{
    /// <summary>Creates a command like <c>CONFIG SET</c>.</summary>
    public static PendingCommand CreateCommand(int? database, string limit, string policy) => new(
        key: default, arrivedAt: 1)
    {
        Execute = txn => txn.SetEviction(CreateChanges(database, limit, policy)),
    };

    /// <summary>Chooses the nodes' own settings, and starts the changes. Call it before the nodes start.</summary>
    public void Start()
    {
        var changes = CreateChanges(PickDatabase(), PickLimit(), PickPolicy())
            .Concat(CreateChanges(database: 0, limit: "0", policy: "noeviction"));
        world.Options = world.Options with { Eviction = EvictionSettings.None.With(changes) };
        ScheduleChange();
    }

    private static (EvictionParameter, string)[] CreateChanges(int? database, string limit, string policy) =>
        [(new(database, IsPolicy: false), limit), (new(database, IsPolicy: true), policy)];

    private void ScheduleChange() => world.Time.Schedule(world.PickDuration(maxMs: 15_000), () =>
    {
        if (!world.IsStopping)
        {
            var command = CreateCommand(PickDatabase(), PickLimit(), PickPolicy());
            world.Leader?.Propose(command, _ => { });
            ScheduleChange();
        }
    });

    private int? PickDatabase() => world.Pick<int?>(null, null, 1, 2);

    private string PickLimit() => world.Pick("100", "200", "200", "600", "0", EvictionParameter.DefaultValue);

    private string PickPolicy() =>
        world.OneIn(8) ? EvictionParameter.DefaultValue : world.Pick(Enum.GetValues<EvictionPolicy>()).Name;
}
