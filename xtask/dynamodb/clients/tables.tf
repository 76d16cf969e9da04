# What with_opentofu.py applies. Endpoints, keys and the region come from the environment.

terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws" }
  }
  backend "s3" {
    bucket                      = "state"
    key                         = "tables"
    dynamodb_table              = "tofu-locks"
    use_path_style              = true
    skip_credentials_validation = true
    skip_requesting_account_id  = true
    skip_metadata_api_check     = true
  }
}

provider "aws" {
  skip_credentials_validation = true
  skip_requesting_account_id  = true
  skip_metadata_api_check     = true
}

variable "grown" {
  default = false
}

resource "aws_dynamodb_table" "orders" {
  name         = "tofu-orders"
  billing_mode = "PAY_PER_REQUEST"
  hash_key     = "customer"
  range_key    = "number"
  tags         = { team = var.grown ? "sales" : "shop" }

  dynamic "attribute" {
    for_each = merge({ customer = "S", number = "N", day = "S" }, var.grown ? { state = "S" } : {})
    content {
      name = attribute.key
      type = attribute.value
    }
  }
  local_secondary_index {
    name            = "by-customer-and-day"
    range_key       = "day"
    projection_type = "KEYS_ONLY"
  }
  dynamic "global_secondary_index" {
    for_each = var.grown ? ["day", "state"] : ["day"]
    content {
      name               = "by-${global_secondary_index.value}"
      hash_key           = global_secondary_index.value
      projection_type    = "INCLUDE"
      non_key_attributes = ["total"]
    }
  }
  ttl {
    attribute_name = "expires"
    enabled        = true
  }
  point_in_time_recovery {
    enabled = !var.grown
  }
}

resource "aws_dynamodb_table" "settings" {
  name           = "tofu-settings"
  hash_key       = "name"
  read_capacity  = var.grown ? 10 : 5
  write_capacity = 5

  attribute {
    name = "name"
    type = "S"
  }
}

resource "aws_dynamodb_table_item" "setting" {
  count      = 20
  table_name = aws_dynamodb_table.settings.name
  hash_key   = "name"
  item       = jsonencode({ name = { S = "setting-${count.index}" }, value = { N = tostring(count.index) } })
}

# The first apply keeps the state's lock until the program has tried to take it too.
resource "terraform_data" "pause" {
  provisioner "local-exec" {
    command = "until [ -e go-on ]; do sleep 0.2; done"
  }
}
