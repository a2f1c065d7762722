using System.IO.Hashing;
using System.Numerics.Tensors;

namespace KvStore.Benchmarks.Search;

/// <summary>The products and the vectors that every store gets. Each is a function of its number.</summary>
internal sealed class SearchData(int productCount)
{
    public const int Dimensions = 384;
    public const int Categories = 1_000;
    public const int MaxPrice = 1_000;

    private const int Vocabulary = 50_000;
    private const int WordsPerTitle = 6;
    private const int Clusters = 256;

    // Like real embeddings, the vectors vary in far fewer directions than they have dimensions.
    private const int LatentDimensions = 32;

    private static readonly float[][] Directions = CreateNoise(LatentDimensions, Dimensions, seed: 1);
    private static readonly float[][] Centers = CreateNoise(Clusters, LatentDimensions, seed: 2);

    public int ProductCount => productCount;

    public float[][] Vectors { get; } = [.. Enumerable.Range(0, productCount / 10).Select(CreateVector)];

    /// <summary>Returns a word that no stemmer changes. The lower its rank, the more titles have it.</summary>
    public static string GetWord(int rank) => string.Concat(
        rank.ToString("00000", CultureInfo.InvariantCulture).Reverse().Select(digit => "bcfhjkpqvx"[digit - '0']));

    public static Product CreateProduct(int seed)
    {
        var random = CreateRandom(seed);
        var ranks = Enumerable.Range(0, WordsPerTitle).Select(_ => (int)Math.Pow(Vocabulary, random.NextDouble()));
        var title = string.Join(' ', ranks.Select(GetWord));
        return new Product($"c{random.Next(Categories)}", random.Next(100 * MaxPrice) / 100.0, title);
    }

    /// <summary>Returns a vector of length 1 in one of the clusters.</summary>
    public static float[] CreateVector(int seed)
    {
        var random = CreateRandom(seed);
        var vector = CreateNoise(1, Dimensions, random.Next())[0];
        foreach (var (center, direction) in Centers[random.Next(Clusters)].Zip(Directions))
        {
            TensorPrimitives.MultiplyAdd(direction, (2 * center) + (2 * random.NextSingle()) - 1, vector, vector);
        }

        TensorPrimitives.Divide(vector, TensorPrimitives.Norm(vector), vector);
        return vector;
    }

    /// <summary>Returns the numbers of the ten nearest vectors, by comparing with all.</summary>
    public int[] FindNearest(NearestQuery query) =>
    [
        .. Enumerable.Range(0, Vectors.Length)
            .Where(number => number % query.Groups == query.Group)
            .OrderByDescending(number => TensorPrimitives.Dot(query.Vector, Vectors[number]))
            .Take(10),
    ];

    // The numbers of consecutive seeds would lie on a lattice.
    private static Random CreateRandom(int seed) => new((int)XxHash32.HashToUInt32(BitConverter.GetBytes(seed)));

    private static float[][] CreateNoise(int count, int length, int seed)
    {
        var random = new Random(seed);
        var rows = new float[count][];
        foreach (ref var row in rows.AsSpan())
        {
            row = new float[length];
            foreach (ref var number in row.AsSpan())
            {
                number = (2 * random.NextSingle()) - 1;
            }
        }

        return rows;
    }

    public sealed record Product(string Category, double Price, string Title);

    /// <summary>A search among the vectors whose number has a remainder when divided by 1, 10 or 100.</summary>
    public sealed record NearestQuery(float[] Vector, int Groups, int Group);
}
