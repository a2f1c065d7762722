using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>
/// A connection between each pair of machines of which at least one lists the other as a peer. Messages arrive in order
/// after a random delay, but some are lost and some arrive a second time much later. Each direction can be blocked
/// separately.
/// </summary>
internal sealed class SimulatedNetwork(World world)
{
    private readonly TimeSpan[] _uplinkFreeAt = new TimeSpan[world.MachineCount];
    private readonly Stack<Delivery> _idleDeliveries = [];
    private readonly Link[,] _links = new Link[world.MachineCount, world.MachineCount];

    /// <summary>The probability that a message is lost.</summary>
    public double LossRate { get; set; }

    /// <summary>The probability that a message is delivered a second time.</summary>
    public double DuplicationRate { get; set; }

    /// <summary>Called with the sender, the receiver and each arriving duplicate; returns false to drop it.</summary>
    public Func<Machine, Machine, Message, bool>? DuplicateFilter { get; set; }

    /// <summary>The minimum latency of a message.</summary>
    public double MinDelayMs { get; set; }

    /// <summary>The maximum latency of a message.</summary>
    public double MaxDelayMs { get; set; } = 1;

    /// <summary>The bandwidth that all messages from one machine share; null for no limit.</summary>
    public double? UplinkBytesPerSecond { get; set; }

    /// <summary>Called with the sender, the receiver and each message; returns false to drop the message.</summary>
    public Func<string, string, Message, bool>? Filter { get; set; }

    /// <summary>Blocks one direction until <see cref="Heal"/>. The connection times out after 1 to 12 s.</summary>
    public void BlockOneWay(string from, string to)
    {
        ref var link = ref GetLink(from, to);
        if (link.IsBlocked)
        {
            return;
        }

        link.IsBlocked = true;
        world.Trace($"{from} can no longer reach {to}");
        world.Count("partition");
        world.Time.Schedule(TimeSpan.FromSeconds(1 + (world.Random.NextDouble() * 11)), () =>
        {
            if (GetLink(from, to).IsBlocked)
            {
                CloseConnection(from, to);
            }
        });
    }

    /// <summary>Blocks both directions between two machines until <see cref="Heal"/>.</summary>
    /// <param name="isSilent">Whether the connection stays open. Otherwise both sides see it close at once.</param>
    public void BlockLink(string a, string b, bool isSilent)
    {
        GetLink(a, b).IsBlocked = true;
        GetLink(b, a).IsBlocked = true;
        if (!isSilent)
        {
            CloseConnection(a, b);
        }
    }

    /// <summary>Blocks all traffic to and from a machine until <see cref="Heal"/>.</summary>
    public void Isolate(string name)
    {
        foreach (var other in world.Machines.Where(other => other.Name != name))
        {
            BlockOneWay(name, other.Name);
            BlockOneWay(other.Name, name);
        }
    }

    /// <summary>Unblocks all links and reconnects the running machines.</summary>
    public void Heal()
    {
        for (var from = 0; from < world.MachineCount; from++)
        {
            for (var to = 0; to < world.MachineCount; to++)
            {
                _links[from, to].IsBlocked = false;
            }
        }

        world.Machines.ForEach(Connect);
    }

    /// <summary>
    /// Connects a running machine to every running peer that it can reach in both directions, and closes the
    /// connections that neither side wants.
    /// </summary>
    public void Connect(Machine machine)
    {
        if (!machine.IsReachable)
        {
            return;
        }

        foreach (var other in world.Machines.Where(other => other != machine && other.IsReachable))
        {
            ref var outgoing = ref _links[machine.Index, other.Index];
            ref var incoming = ref _links[other.Index, machine.Index];
            if (!machine.PeerIds.Contains(other.Name) && !other.PeerIds.Contains(machine.Name))
            {
                CloseConnection(machine.Name, other.Name);
            }
            else if (!outgoing.IsBlocked && !incoming.IsBlocked && !outgoing.IsConnected)
            {
                outgoing.IsConnected = true;
                incoming.IsConnected = true;
                machine.Post(replica => replica.SetConnected(other.Name, true, other.Format, other.Url));
                other.Post(replica => replica.SetConnected(machine.Name, true, machine.Format, machine.Url));
            }
        }
    }

    /// <summary>Closes all connections of a machine whose process has exited.</summary>
    public void Disconnect(Machine machine)
    {
        foreach (var other in world.Machines)
        {
            CloseConnection(machine.Name, other.Name);
        }
    }

    /// <summary>Breaks all connections of a running machine, which dials again after a while.</summary>
    public void BreakConnections(Machine machine, TimeSpan duration)
    {
        world.Trace($"The connections of {machine.Name} break");
        Disconnect(machine);
        world.Time.Schedule(duration, () => Connect(machine));
    }

    /// <summary>Sends a message if the machines are connected.</summary>
    /// <param name="sendDelay">How much later the message leaves, because the sender is waiting for an fsync.</param>
    public void Send(string from, string to, Message message, TimeSpan sendDelay)
    {
        var sender = world.GetMachine(from);
        var receiver = world.GetMachine(to);
        ref var link = ref _links[sender.Index, receiver.Index];
        if (!link.IsConnected || Filter?.Invoke(from, to, message) == false)
        {
            return;
        }

        if (world.Random.NextDouble() < LossRate)
        {
            world.Count("lost message");
            return;
        }

        sendDelay = WaitForUplink(sender, message, sendDelay);
        var latencyMs = MinDelayMs + (world.Random.NextDouble() * (MaxDelayMs - MinDelayMs));
        var arrivalAt = world.Time.Now + sendDelay + TimeSpan.FromMilliseconds(latencyMs);
        if (arrivalAt > link.LastArrivalAt)
        {
            link.LastArrivalAt = arrivalAt;
        }

        var delay = link.LastArrivalAt - world.Time.Now; // A message never overtakes an earlier one.
        world.Time.Schedule(delay, PrepareDelivery(sender, receiver, message, isDuplicate: false));
        if (world.Random.NextDouble() < DuplicationRate)
        {
            // The cluster clock assumes that no message is delayed this long, which holds for real connections. The
            // duplicate's cluster time is therefore advanced by the extra delay.
            var extraDelayMs = world.Random.Next(15_000);
            var duplicate = message is AppendEntries entries
                ? entries with { ClusterTimeMs = entries.ClusterTimeMs + extraDelayMs }
                : message;
            world.Time.Schedule(
                delay + TimeSpan.FromMilliseconds(extraDelayMs),
                PrepareDelivery(sender, receiver, duplicate, isDuplicate: true));
        }
    }

    /// <summary>Returns the time since bytes have arrived. The connections of a busy uplink all get a share.</summary>
    public TimeSpan? GetSilence(string from, string to)
    {
        var link = GetLink(from, to);
        var now = world.Time.Now;
        var isUplinkBusy = _uplinkFreeAt[world.GetMachine(from).Index] > now;
        return isUplinkBusy && !link.IsBlocked && link.LastArrivalAt > now ? TimeSpan.Zero : now - link.DeliveredAt;
    }

    private ref Link GetLink(string from, string to) =>
        ref _links[world.GetMachine(from).Index, world.GetMachine(to).Index];

    private void CloseConnection(string a, string b)
    {
        if (GetLink(a, b).IsConnected)
        {
            GetLink(a, b).Close();
            GetLink(b, a).Close();
            world.GetMachine(a).Post(replica => replica.SetConnected(b, false));
            world.GetMachine(b).Post(replica => replica.SetConnected(a, false));
        }
    }

    // Returns how much later the last byte of a message leaves its sender.
    private TimeSpan WaitForUplink(Machine sender, Message message, TimeSpan sendDelay)
    {
        if (UplinkBytesPerSecond is not { } bandwidth)
        {
            return sendDelay;
        }

        var bytes = (message.Payload as Google.Protobuf.IMessage)?.CalculateSize() ?? 0;
        var startTicks = Math.Max(_uplinkFreeAt[sender.Index].Ticks, (world.Time.Now + sendDelay).Ticks);
        _uplinkFreeAt[sender.Index] = TimeSpan.FromTicks(startTicks) + TimeSpan.FromSeconds(bytes / bandwidth);
        return _uplinkFreeAt[sender.Index] - world.Time.Now;
    }

    // Returns the action that delivers the message.
    private Action PrepareDelivery(Machine sender, Machine receiver, Message message, bool isDuplicate)
    {
        var delivery = _idleDeliveries.TryPop(out var idle) ? idle : new Delivery(this);
        delivery.Envelope = new Envelope(sender, receiver, message, isDuplicate);
        delivery.CloseCount = _links[sender.Index, receiver.Index].CloseCount;
        return delivery.Arrive;
    }

    private void Deliver(Delivery delivery)
    {
        var (sender, receiver, message, isDuplicate) = delivery.Envelope;
        ref var link = ref _links[sender.Index, receiver.Index];
        var arrives = isDuplicate
            ? DuplicateFilter?.Invoke(sender, receiver, message) != false
            : link.CloseCount == delivery.CloseCount;
        if (!link.IsBlocked && arrives)
        {
            world.Count(isDuplicate ? "late duplicate" : "message");
            link.DeliveredAt = world.Time.Now;
            if (receiver.TryReceiveAtOnce(sender.Name, message))
            {
                world.Count("message handled between steps");
                return;
            }

            receiver.Post(delivery.Receive);
        }
    }

    private void Receive(Replica replica, Envelope envelope)
    {
        var (sender, receiver, message, _) = envelope;
        if (message.Term > replica.Raft.Term && receiver.IsLeader)
        {
            world.Oracle.OnLaterTermReceived(receiver, sender, message);
        }

        replica.Receive(sender.Name, message);
    }

    /// <summary>One direction between two machines.</summary>
    private record struct Link(bool IsBlocked, bool IsConnected, TimeSpan LastArrivalAt, int CloseCount)
    {
        public TimeSpan? DeliveredAt { get; set; }

        /// <summary>Loses the messages in transit, so that they do not hold up those of the next connection.</summary>
        public void Close() => this = new Link(IsBlocked, IsConnected: false, TimeSpan.Zero, CloseCount + 1);
    }

    private readonly record struct Envelope(Machine Sender, Machine Receiver, Message Message, bool IsDuplicate);

    /// <summary>A message in transit. It is reused once received, which saves two closures for each message.</summary>
    private sealed class Delivery(SimulatedNetwork network)
    {
        public Envelope Envelope { get; set; }

        /// <summary>How often the link had been closed when the message was sent.</summary>
        public int CloseCount { get; set; }

        public Action Arrive => field ??= () => network.Deliver(this);

        public Action<Replica> Receive => field ??= replica =>
        {
            network.Receive(replica, Envelope);
            network._idleDeliveries.Push(this);
        };
    }
}
