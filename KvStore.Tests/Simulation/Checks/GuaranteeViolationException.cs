namespace KvStore.Tests.Simulation;

/// <summary>The simulated cluster has violated a guarantee. The message starts with the guarantee's name.</summary>
internal sealed class GuaranteeViolationException(string message) : Exception(message);
