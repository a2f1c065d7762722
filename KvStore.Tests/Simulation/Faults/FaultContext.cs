namespace KvStore.Tests.Simulation;

/// <summary>
/// One occurrence of a fault. It draws from its own random numbers and never from the world's, so that it makes the
/// same choices when shrinking has removed other faults.
/// </summary>
internal sealed class FaultContext
{
    private readonly List<Action> _pendingRepairs = [];

    public FaultContext(World world, int seed)
    {
        World = world;
        Random = new Random(seed);
        var anyMachine = PickMachine();
        Victim = Random.OneIn(3) ? world.Leader ?? anyMachine : anyMachine;
    }

    public World World { get; }

    public Random Random { get; }

    /// <summary>A random machine, which is the leader more often than any other. It may be down.</summary>
    public Machine Victim { get; }

    /// <summary>The time until the last repair that has been scheduled; null if there is none.</summary>
    public TimeSpan? Duration { get; private set; }

    public Machine PickMachine() => World.PickMachine(Random);

    /// <summary>Returns the duration of a fault, which is often short and at most 20 s.</summary>
    public TimeSpan PickDuration() => Random.PickDuration(maxMs: Random.Pick(500, 5_000, 20_000));

    /// <summary>Undoes the fault after a random time, or when the liveness phase starts if that is earlier.</summary>
    public void ScheduleRepair(Action repair)
    {
        var delay = PickDuration();
        if (Duration is null || Duration < delay)
        {
            Duration = delay;
        }

        _pendingRepairs.Add(repair);
        World.Time.Schedule(delay, () =>
        {
            if (_pendingRepairs.Remove(repair))
            {
                repair();
            }
        });
    }

    /// <summary>Runs the repairs that are not due yet.</summary>
    public void RepairNow()
    {
        while (_pendingRepairs is [var repair, ..])
        {
            _pendingRepairs.RemoveAt(0);
            repair();
        }
    }
}
