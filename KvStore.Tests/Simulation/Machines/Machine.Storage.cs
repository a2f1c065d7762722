using KvStore.Node.Configuration;
using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <content>The data directory of the real <see cref="StoreSupervisor"/>, and the checks of Rule 20.</content>
internal sealed partial class Machine : IDataDirectory
{
    private readonly Random _placeholderIds = new(index);
    private StoreSupervisor? _supervisor; // Lives as long as the process, unlike the replica.
    private long _setAsideAppliedIndex;
    private long _grantTerm; // Of the latest rebuild grant that this node has not acted on; 0 for none.

    /// <summary>The number of stores that the current process has set aside.</summary>
    public long RebuildCount => _supervisor?.RebuildCount ?? 0;

    /// <summary>Whether the process runs and accepts connections from its peers.</summary>
    public bool IsReachable => Replica is { Health.Failure: null };

    /// <summary>
    /// Whether a grant may still take this node's vote, even if a restart has ended its damage (seed 953188).
    /// </summary>
    public bool MayGetRebuildGrant => _grantTerm >= Math.Max(1, Replica?.Raft.Term ?? 0)
        || world.Leader?.Replica?.Raft.Followers.Any(other => other.Peer.Id == Name && other.IsDamaged) == true;

    /// <summary>What keeps the store from serving normally; null if nothing does.</summary>
    public string? StoreProblem => Replica?.Health.Failure?.Message
        ?? Replica?.Health.Damage
        ?? Replica?.Unavailability
        ?? (Disk.Defects.HasDamage ? "Its disk is damaged." : null);

    /// <inheritdoc />
    public bool IsRebuilding => Disk.IsRebuilding;

    /// <summary>Reads from the store for a client, which gets an error if the data is missing or damaged.</summary>
    /// <returns>False if the client has got an error.</returns>
    public bool TryRead(Action read)
    {
        if (Replica!.Unavailability is not null)
        {
            return false;
        }

        try
        {
            read();
            return true;
        }
        catch (CorruptionException)
        {
            world.Count("read of damaged data");
            return false;
        }
    }

    /// <inheritdoc />
    public NodeStore Open(bool isDamaged)
    {
        Disk.Defects.ThrowIfFull();
        if (Disk.Defects.IsUnopenable)
        {
            throw new CorruptionException("A simulated loss of synced writes.");
        }

        var engine = new MemoryEngine(Disk) { HasCompactions = !isDamaged };
        return NodeStore.Open(engine, Name, new Random(world.Random.Next()), cacheBytes: world.CacheBytes);
    }

    /// <inheritdoc />
    public void SetAside()
    {
        Disk.Defects.ThrowIfFull();
        GiveUpVote("has set its store aside");
        world.Count("store set aside");
        world.Oracle.OnWiped(this);
        _setAsideAppliedIndex = Store!.State.AppliedIndex;
        Disk = new MemoryDisk { IsRebuilding = true, OnBatchDurable = Disk.OnBatchDurable };
        IsStoreDamaged = false;
    }

    /// <inheritdoc />
    public void EndRebuild() => Disk.IsRebuilding = false;

    /// <inheritdoc />
    public bool DeleteSetAsideIfShortOfSpace() => false;

    /// <inheritdoc />
    public bool HasRoom() => !Disk.Defects.IsFull;

    /// <inheritdoc />
    public void DisconnectPeers()
    {
        world.Network.Disconnect(this);
        if (Replica is { Raft.IsRemoved: true, Health.Failure: null })
        {
            world.Time.Schedule(RedialInterval, () => world.Network.Connect(this));
        }
        else
        {
            world.Count("replica halted");
        }
    }

    private Replica CreateReplica(ReplicaOptions options, NodeStore store, StoreHealth health)
    {
        store.State.MinIngestRows = 3;
        return new Replica(options, store, health, this, this, _time, new Random(world.Random.Next()), this);
    }

    // A real node polls on a timer, which would slow down the simulation of all healthy nodes.
    private void Supervise(Replica replica)
    {
        if (replica is { Health: { Failure: null, Damage: null } } && !Disk.IsRebuilding)
        {
            return;
        }

        if (Disk.IsRebuilding && replica.Unavailability is null && replica.Raft.VisibleIndex < _setAsideAppliedIndex)
        {
            world.Oracle.Fail($"Durability: {Name} serves reads without the entries that it had before its rebuild.");
        }

        var supervisor = _supervisor!;
        if (supervisor.Poll())
        {
            world.Count("store reopened");
            Crash();
            _supervisor = supervisor;
            Start();
        }
    }

    private void GiveUpVote(string action)
    {
        foreach (var config in world.Oracle.PossibleConfigs.Where(config => config.IsVoter(Name)))
        {
            if (!config.IsElectionQuorum(other => other != Name && !world.GetMachine(other).IsAwaitingPromotion))
            {
                world.Oracle.Fail($"Availability: {Name} {action}, but {config} then lack a majority.");
            }
        }

        IsAwaitingPromotion = true;
        _grantTerm = 0;
    }
}
