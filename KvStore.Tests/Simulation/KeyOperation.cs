namespace KvStore.Tests.Simulation;

/// <summary>What a <see cref="SimulatedCommand"/> does to one key.</summary>
internal enum KeyOperation
{
    Put,
    PutIfExists,
    PutIfAbsent,
    Increment,
    Delete,
    Push,
    Pop,
    SetField,
}
