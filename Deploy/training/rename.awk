# rename.awk - fits a profile in LLVM's text format to the second compilation.

# A closure is named after its object file, which has another path there.
{
    moved = sub("/production/counting/", "/production/optimized/")
    renamed += moved && sub(/\.swift\.o;/, ".swift.bc;")
}

# Swift's names begin with $, like the size of the optional bitmap that may follow the counts.
in_counts && !/^[0-9]+$/ {
    print "$0"
    in_counts = 0
}
/^# Counter Values:/ { in_counts = 1 }

{ print }

END { if (!renamed) print "warning: closures are optimized without their counts" >"/dev/stderr" }
