namespace KvStore.Benchmarks;

/// <summary>
/// YCSB's scrambled Zipfian distribution: the key of rank r is chosen with a probability proportional to 1 / r^0.99,
/// and the popular keys are spread over the keyspace. Construction takes linear time, and sampling constant time.
/// </summary>
/// <remarks>
/// The approximation is from J. Gray et al., "Quickly Generating Billion-Record Synthetic Databases", SIGMOD 1994.
/// </remarks>
internal sealed class ZipfianDistribution
{
    private const double Theta = 0.99;

    // A prime above every key count, so multiplying by it modulo the count is a permutation.
    private const long ScrambleFactor = 2_654_435_761;

    private static readonly double ZetaOfTwo = Zeta(2);

    private readonly int _count;
    private readonly double _zeta;
    private readonly double _eta;

    /// <summary>Creates the distribution over the keys from 0 to <paramref name="count"/> − 1.</summary>
    public ZipfianDistribution(int count)
    {
        _count = count;
        _zeta = Zeta(count);
        _eta = (1 - Math.Pow(2.0 / count, 1 - Theta)) / (1 - (ZetaOfTwo / _zeta));
    }

    /// <summary>Returns a random key.</summary>
    public int Next(Random random)
    {
        var uniform = random.NextDouble();
        var rank = (uniform * _zeta) switch
        {
            < 1 => 0,
            var scaled when scaled < ZetaOfTwo => 1,
            _ => (long)(_count * Math.Pow((_eta * uniform) - _eta + 1, 1 / (1 - Theta))),
        };
        return (int)(rank * ScrambleFactor % _count);
    }

    private static double Zeta(int count) => Enumerable.Range(1, count).Sum(rank => Math.Pow(rank, -Theta));
}
