namespace KvStore.Cli.Import;

/// <summary>A server or a cluster to which keys are written. Its string form names it in messages.</summary>
internal interface IWriteTarget
{
    /// <summary>The parts among which the keys are divided. Without hash slots, only the target itself.</summary>
    IReadOnlyList<IWriteTarget> Shards => [this];

    /// <summary>Whether a command or a transaction may have only keys of one hash slot.</summary>
    bool HasSlots => false;

    /// <summary>Returns whether this one of the <see cref="Shards"/> takes a key.</summary>
    bool Owns(ReadOnlySpan<byte> key) => true;

    /// <summary>Connects to the node that accepts writes now. Thread-safe.</summary>
    /// <exception cref="IOException">There is none, or it is unreachable.</exception>
    RespClient ConnectToLeader();
}
