namespace KvStore.Tests.Simulation;

/// <summary>Identifies one life of a lock. After <c>SWAPDB</c>, two locks can have the same name and expiry.</summary>
/// <param name="Ms">The expiry in cluster time; 0 if there was no lock.</param>
internal readonly record struct LockExpiry(int Namespace, long Ms);
