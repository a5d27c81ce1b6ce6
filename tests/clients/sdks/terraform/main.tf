# All that Terraform's AWS provider can manage here, in two stages: the second changes what the first made.

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "endpoint" {
  type = string
}

variable "stage" {
  type    = number
  default = 1
}

provider "aws" {
  region = "us-east-1"
  endpoints {
    iam = var.endpoint
    kms = var.endpoint
    sts = var.endpoint
  }
}

data "aws_caller_identity" "who" {}

data "aws_kms_alias" "of_storage" {
  name = "alias/aws/s3"
}

data "aws_iam_policy" "administrator" {
  arn = "arn:aws:iam::aws:policy/AdministratorAccess"
}

locals {
  account = data.aws_caller_identity.who.account_id
  root    = "arn:aws:iam::${local.account}:root"
}

data "aws_iam_policy_document" "key" {
  statement {
    sid       = "Administration"
    actions   = ["kms:*"]
    resources = ["*"]
    principals {
      type        = "AWS"
      identifiers = [local.root]
    }
  }
  statement {
    sid       = "Use"
    actions   = var.stage == 1 ? ["kms:Decrypt"] : ["kms:Decrypt", "kms:Encrypt"]
    resources = ["*"]
    principals {
      type        = "AWS"
      identifiers = [aws_iam_role.app.arn, aws_iam_user.person.arn]
    }
    condition {
      test     = "StringEquals"
      variable = "kms:EncryptionContext:team"
      values   = ["payments"]
    }
  }
}

resource "aws_kms_key" "symmetric" {
  description             = "stage ${var.stage}"
  deletion_window_in_days = 7
  enable_key_rotation     = true
  rotation_period_in_days = var.stage == 1 ? 365 : 90
  tags                    = { Stage = tostring(var.stage), Team = "payments" }
}

resource "aws_kms_key_policy" "symmetric" {
  key_id = aws_kms_key.symmetric.id
  policy = data.aws_iam_policy_document.key.json
}

resource "aws_kms_key" "signing" {
  description              = "signs"
  customer_master_key_spec = "ECC_NIST_P256"
  key_usage                = "SIGN_VERIFY"
  is_enabled               = var.stage == 1
  deletion_window_in_days  = 7
}

resource "aws_kms_alias" "symmetric" {
  name          = "alias/terraform/payments"
  target_key_id = var.stage == 1 ? aws_kms_key.symmetric.key_id : aws_kms_key.other.key_id
}

resource "aws_kms_key" "other" {
  deletion_window_in_days = 7
}

resource "aws_kms_external_key" "imported" {
  description             = "imported"
  key_material_base64     = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
  deletion_window_in_days = 7
}

resource "aws_kms_ciphertext" "secret" {
  key_id    = aws_kms_key.symmetric.key_id
  plaintext = "secret"
  context   = { team = "payments" }
}

resource "aws_kms_grant" "app" {
  name              = "app"
  key_id            = aws_kms_key.symmetric.key_id
  grantee_principal = aws_iam_role.app.arn
  operations        = var.stage == 1 ? ["Decrypt"] : ["Decrypt", "Encrypt"]
  constraints {
    encryption_context_subset = { team = "payments" }
  }
}

resource "aws_iam_user" "person" {
  name          = "person"
  path          = var.stage == 1 ? "/" : "/staff/"
  force_destroy = true
  tags          = { Stage = tostring(var.stage) }
}

resource "aws_iam_access_key" "person" {
  user = aws_iam_user.person.name
}

resource "aws_iam_user_policy" "person" {
  name   = "own"
  user   = aws_iam_user.person.name
  policy = aws_iam_policy.use.policy
}

resource "aws_iam_user_policy_attachment" "person" {
  user       = aws_iam_user.person.name
  policy_arn = "arn:aws:iam::aws:policy/AWSKeyManagementServicePowerUser"
}

resource "aws_iam_group" "people" {
  name = var.stage == 1 ? "people" : "persons"
}

resource "aws_iam_group_policy" "people" {
  name   = "own"
  group  = aws_iam_group.people.name
  policy = aws_iam_policy.use.policy
}

resource "aws_iam_group_policy_attachment" "people" {
  group      = aws_iam_group.people.name
  policy_arn = data.aws_iam_policy.administrator.arn
}

resource "aws_iam_user_group_membership" "person" {
  user   = aws_iam_user.person.name
  groups = [aws_iam_group.people.name]
}

resource "aws_iam_policy" "use" {
  name        = "use"
  description = "Use of keys"
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect   = "Allow"
      Action   = var.stage == 1 ? ["kms:Decrypt"] : ["kms:Decrypt", "kms:Encrypt"]
      Resource = "arn:aws:kms:*:${local.account}:key/*"
    }]
  })
  tags = { Stage = tostring(var.stage), stage = "lower case" }
}

resource "aws_iam_openid_connect_provider" "builds" {
  url             = "https://token.actions.githubusercontent.com"
  client_id_list  = var.stage == 1 ? ["sts.amazonaws.com"] : ["sts.amazonaws.com", "other"]
  thumbprint_list = ["6938fd4d98bab03faadb97b34396831e3780aea1"]
}

resource "aws_iam_role" "app" {
  name                  = "app"
  description           = "stage ${var.stage}"
  max_session_duration  = var.stage == 1 ? 3600 : 7200
  permissions_boundary  = aws_iam_policy.use.arn
  force_detach_policies = true
  assume_role_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      { Effect = "Allow", Action = "sts:AssumeRole", Principal = { AWS = local.root } },
      {
        Effect    = "Allow"
        Action    = "sts:AssumeRoleWithWebIdentity"
        Principal = { Federated = aws_iam_openid_connect_provider.builds.arn }
        Condition = {
          StringLike = { "token.actions.githubusercontent.com:sub" = "repo:example/*" }
        }
      },
    ]
  })
}

resource "aws_iam_role_policy" "app" {
  name   = "own"
  role   = aws_iam_role.app.id
  policy = aws_iam_policy.use.policy
}

resource "aws_iam_role_policy_attachment" "app" {
  role       = aws_iam_role.app.name
  policy_arn = aws_iam_policy.use.arn
}
