namespace KvStore.Client;

/// <summary>A condition on a node that needs an operator's attention.</summary>
/// <param name="Kind">
/// <c>quota</c>, <c>disk_full</c>, <c>corruption</c>, <c>divergence</c> or <c>backup</c>. Later releases may add more.
/// </param>
/// <param name="Message">What is wrong and what to do.</param>
/// <param name="Since">When the node raised the alarm, in UTC.</param>
public sealed record AlarmInfo(string Kind, string Message, DateTime Since);
