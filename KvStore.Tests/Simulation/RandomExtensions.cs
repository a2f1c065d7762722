namespace KvStore.Tests.Simulation;

/// <summary>The random choices that plans and faults make.</summary>
internal static class RandomExtensions
{
    /// <summary>Returns one of the choices.</summary>
    public static T Pick<T>(this Random random, params ReadOnlySpan<T> choices) => choices[random.Next(choices.Length)];

    /// <summary>Returns a whole number of milliseconds below a limit.</summary>
    public static TimeSpan PickDuration(this Random random, int maxMs) => TimeSpan.FromMilliseconds(random.Next(maxMs));

    /// <summary>Returns true with a probability of 1 / <paramref name="n"/>.</summary>
    public static bool OneIn(this Random random, int n) => random.Next(n) == 0;
}
