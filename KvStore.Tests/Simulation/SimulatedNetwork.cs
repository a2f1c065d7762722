namespace KvStore.Tests.Simulation;

/// <summary>
/// What lies between the machines: a connection between each pair, on which messages keep their order, take their time
/// and get lost when a queue is full; some arrive a second time much later. Either direction can be cut.
/// </summary>
internal sealed class SimulatedNetwork(World world)
{
    private readonly HashSet<(string From, string To)> _cut = [];
    private readonly HashSet<(string From, string To)> _connected = []; // Both directions of each connection.
    private readonly Dictionary<(string From, string To), TimeSpan> _lastArrivals = [];

    /// <summary>The share of messages that get lost.</summary>
    public double LossRate { get; set; }

    /// <summary>The share of messages that arrive a second time.</summary>
    public double DuplicationRate { get; set; }

    /// <summary>The longest way of a message.</summary>
    public double MaxDelayMs { get; set; } = 1;

    /// <summary>Decides what becomes of a message: false drops it. For fixed schedules.</summary>
    public Func<string, string, Message, bool> Filter { get; set; } = (_, _, _) => true;

    /// <summary>
    /// Nothing gets from one machine to another until <see cref="Heal"/>; the connection may close after a while.
    /// </summary>
    public void BlockOneWay(string from, string to)
    {
        if (_cut.Add((from, to)))
        {
            world.Trace($"{from} does not reach {to} any more");
            world.Count("cut");
            world.Time.Schedule(TimeSpan.FromSeconds(1 + (world.Random.NextDouble() * 11)), () =>
            {
                if (_cut.Contains((from, to)))
                {
                    Disconnect(from, to);
                }
            });
        }
    }

    /// <summary>Neither of two machines reaches the other.</summary>
    /// <param name="isSilent">Whether the connection stays open; else both notice at once.</param>
    public void BlockLink(string a, string b, bool isSilent)
    {
        _cut.Add((a, b));
        _cut.Add((b, a));
        if (!isSilent)
        {
            Disconnect(a, b);
        }
    }

    /// <summary>A machine reaches nobody, and nobody reaches it.</summary>
    public void Isolate(string machine)
    {
        foreach (var other in world.Machines.Where(other => other.Name != machine))
        {
            BlockOneWay(machine, other.Name);
            BlockOneWay(other.Name, machine);
        }
    }

    /// <summary>Everything gets through again.</summary>
    public void Heal()
    {
        _cut.Clear();
        world.Machines.ForEach(Connect);
    }

    /// <summary>A machine that runs connects to all others that do.</summary>
    public void Connect(Machine machine)
    {
        foreach (var other in world.Machines.Where(other => other != machine && other.IsRunning && machine.IsRunning))
        {
            var a = machine.Name;
            var b = other.Name;
            if (!_cut.Contains((a, b)) && !_cut.Contains((b, a)) && _connected.Add((a, b)))
            {
                _connected.Add((b, a));
                machine.Post(replica => replica.SetConnected(b, true, other.Format));
                other.Post(replica => replica.SetConnected(a, true, machine.Format));
            }
        }
    }

    /// <summary>A machine's process has ended: the others see their connections close.</summary>
    public void Disconnect(Machine machine) =>
        world.Machines.Where(other => other != machine).ToList().ForEach(other => Disconnect(machine.Name, other.Name));

    /// <summary>Sends a message.</summary>
    /// <param name="from">The sender.</param>
    /// <param name="to">The receiver.</param>
    /// <param name="message">The message.</param>
    /// <param name="after">When the sender's step comes to it.</param>
    public void Send(string from, string to, Message message, TimeSpan after)
    {
        if (!_connected.Contains((from, to)) || !Filter(from, to, message))
        {
            return;
        }

        if (world.Random.NextDouble() < LossRate)
        {
            world.Count("lost");
            return;
        }

        var arrival = world.Time.Now + after + TimeSpan.FromMilliseconds(world.Random.NextDouble() * MaxDelayMs);
        arrival = _lastArrivals.TryGetValue((from, to), out var last) && last > arrival ? last : arrival;
        _lastArrivals[(from, to)] = arrival;
        world.Time.Schedule(arrival - world.Time.Now, () => Deliver(from, to, message, isLate: false));
        if (world.Random.NextDouble() < DuplicationRate)
        {
            // No connection is that slow. The cluster's clock relies on that, and nothing else does.
            var lateMs = world.Random.Next(15_000);
            var late = message is AppendEntries entries
                ? entries with { ClusterTimeMs = entries.ClusterTimeMs + lateMs }
                : message;
            world.Time.Schedule(arrival - world.Time.Now + TimeSpan.FromMilliseconds(lateMs), () =>
                Deliver(from, to, late, isLate: true));
        }
    }

    private void Disconnect(string a, string b)
    {
        if (_connected.Remove((a, b)))
        {
            _connected.Remove((b, a));
            world.GetMachine(a).Post(replica => replica.SetConnected(b, false));
            world.GetMachine(b).Post(replica => replica.SetConnected(a, false));
        }
    }

    private void Deliver(string from, string to, Message message, bool isLate)
    {
        if (!_cut.Contains((from, to)) && (isLate || _connected.Contains((from, to))))
        {
            world.Count(isLate ? "late duplicate" : "message");
            world.GetMachine(to).Post(replica => replica.Receive(from, message));
        }
    }
}
